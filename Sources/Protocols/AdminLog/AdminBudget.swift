import MeshBase

/// Counts what valid entries cost, in total and for each admin.
///
/// Entries that lock someone out may exceed a limit by ``AdminLimits/reserve``, so that invitations
/// and policies can never prevent a revocation.
package struct AdminBudget {
    private struct Account {
        var total = 0
        /// The part that may not use the reserve.
        var ordinary = 0

        func adding(_ entry: AdminEntry, _ authority: Authority) -> Account {
            let charge = authority.retirements.charge(of: entry)
            return Account(
                total: total + charge, ordinary: ordinary + (entry.body.mayUseReserve ? 0 : charge))
        }

        func fits(_ limit: Int) -> Bool {
            ordinary <= limit && total <= limit + AdminLimits.reserve
        }
    }

    private let authority: Authority
    private var log = Account()
    private var admins: [NodeID: Account] = [:]
    /// What the owner's revocations use of a second reserve, which no admin can fill.
    private var ownerReserve = 0

    /// The use of a limit, in percent, from which commands and `doctor` warn.
    package static let warningPercent: Int = 75

    init(authority: Authority) { self.authority = authority }

    /// - Parameter checkpoint: one that is about to be submitted.
    package init(_ state: AdminState, after checkpoint: AdminEntry? = nil) {
        let entries =
            state.entries.values.filter { $0.join == nil }.sorted {
                ($0.date, $0.hash) < ($1.date, $1.hash)
            } + [checkpoint].compactMap(\.self)
        authority = Authority(entries, owner: state.owner)
        for entry in entries where authority.validates(entry) { charge(entry) }
    }

    /// The used part of the log. Like ``quotaPercent(of:)``, it exceeds 100 in the reserve.
    package var logPercent: Int { Self.percent(log.total + ownerReserve, of: AdminLimits.logSize) }

    package func quotaPercent(of admin: NodeID) -> Int {
        Self.percent(admins[admin]?.total ?? 0, of: AdminLimits.quota)
    }

    private static func percent(_ used: Int, of limit: Int) -> Int {
        (used * 100 + limit - 1) / limit
    }

    /// Why a node would not store `entry` in addition to the counted ones.
    package func problem(_ entry: AdminEntry) -> AdminRejection? {
        let own = admins[entry.signer, default: Account()].adding(entry, authority)
        if !authority.vouches(for: entry), !own.fits(AdminLimits.quota) { return .quotaExceeded }
        return fitsOwnerReserve(entry) || log.adding(entry, authority).fits(AdminLimits.logSize)
            ? nil : .logFull
    }

    package mutating func charge(_ entry: AdminEntry) {
        if fitsOwnerReserve(entry) {
            ownerReserve += authority.retirements.charge(of: entry)
        } else {
            log = log.adding(entry, authority)
        }
        guard !authority.vouches(for: entry) else { return }
        admins[entry.signer] = admins[entry.signer, default: Account()].adding(entry, authority)
    }

    private func fitsOwnerReserve(_ entry: AdminEntry) -> Bool {
        entry.signer == authority.owner && entry.body.mayUseReserve
            && ownerReserve + authority.retirements.charge(of: entry) <= AdminLimits.reserve
    }
}

extension AdminBody {
    fileprivate var mayUseReserve: Bool {
        switch self {
        case .revoke, .dismiss, .rotate, .expose, .acknowledge: true
        case .appoint, .transfer, .invite, .admit, .policy, .join, .forget, .assign, .names, .grant,
            .checkpoint, .scale, .replace, .unknown:
            false
        }
    }
}
