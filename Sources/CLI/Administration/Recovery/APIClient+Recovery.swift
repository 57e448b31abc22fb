import AdminLog
import ClusterModel
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import ProcessSupport
import RecoveryPlanning

extension APIClient {
    func appointmentReport() async throws -> AppointmentReport {
        guard let report = try await ask(ShowDuties()).report(with: ask(ShowCluster())) else {
            throw CommandFailure.operating(
                "the node reported no cluster", fix: ServiceCommands.current.restartAdvice)
        }
        return report
    }

    func recoveryState(_ trust: TrustModel) async throws -> RecoveryState {
        let duties = try await appointmentReport()
        let entries = try await ask(ShowAdminLog(isBrief: true)).decoded()
        return try RecoveryState(trust, duties: duties, entries: entries)
    }

    /// Refreshes the node's roster.
    @discardableResult
    func review(_ request: ReviewChange) async throws -> ChangeReview {
        do throws(APIClientError) {
            return try await ask(request).review
        } catch {
            guard case .answered(let problem) = error, problem.kind == .notFound else {
                throw error
            }
            throw CommandFailure.operating(
                "the running node is an earlier release, which cannot do this",
                fix: ServiceCommands.current.restartAdvice)
        }
    }

    func submit(_ plan: RecoveryPlan, signedWith key: AdminKey) async throws {
        for order in plan.orders(signedWith: key.signingKey, meshID: key.meshID) {
            _ = try await ask(CommandFounding(order))
        }
    }
}

extension RecoveryState {
    package init(_ trust: TrustModel, duties: AppointmentReport, entries: [AdminEntry]) throws {
        var log = AdminLogInstance(
            AdminLogConfiguration(
                meshID: trust.meshBytes, root: try nodeID(trust.root, "root"),
                owner: try trust.awaitedOwner.map { try nodeID($0, "owner") }))
        var unused: [AdminLogAction] = []
        _ = log.restore(
            entries, owner: try nodeID(trust.owner, "owner"), secret: nil, at: .zero, into: &unused)
        let members = try trust.members.map { model in
            var member = Member(
                id: try nodeID(model.id, "member"), hostname: model.hostname,
                isOnline: model.online)
            member.role = model.role.map(DatastoreRole.init)
            member.highestRole = trust.grantedRoles[model.id].map(DatastoreRole.init)
            member.credential = try model.credential.map(Credential.init)
            return member
        }
        self.init(
            node: try nodeID(trust.node, "node"), duties: duties, members: members, log: log,
            revoked: Set(try trust.revoked.map { try nodeID($0.id, "member") }))
    }
}

extension DatastoreRole {
    fileprivate init(_ role: TrustMemberModel.Role) { self = role == .server ? .server : .agent }
}
