import MeshBase

/// A request for all entries of an owner that this node lacks.
struct OwnerRequest: Sendable {
    var sentAt: BootInstant
    var attempts: Int
}

/// Transfers whole owners. A new node syncs with several peers at once, so it requests each owner
/// from one of them. If they all pushed, it would receive every entry several times.
extension LedgerState {
    /// Sends `peer` the owners that it lacks, or only their handles.
    mutating func provide(_ surplus: [NodeID], to peer: NodeID, _ context: inout LedgerContext) {
        guard !surplus.isEmpty else { return }
        if order.count > LedgerLimits.smallLedgerOwners {
            let handles = surplus.prefix(LedgerMessage.wantedOwners).map(\.bytes.prefix64)
            reply(.haveOwners(handles), to: peer, &context)
        } else {
            answer(pack(entriesOf: surplus), to: peer, &context)
        }
    }

    /// Requests the owners that are neither here nor on their way from another peer.
    mutating func request(
        owners handles: [UInt64], from peer: NodeID, _ context: inout LedgerContext
    ) {
        let now = context.now
        guard !handles.isEmpty else { return }
        ownerRequests = ownerRequests.filter { handle, request in
            now - request.sentAt < LedgerTiming.longestRetry * 3 && ownersSharing(handle).isEmpty
        }
        let missing = handles.filter { handle in
            guard ownersSharing(handle).isEmpty else { return false }
            guard let earlier = ownerRequests[handle] else { return true }
            // A peer that lists owners and never sends them can delay them only so often.
            return now - earlier.sentAt >= LedgerTiming.ownerRequestTimeout
                || earlier.attempts >= LedgerLimits.exclusiveRequests
        }
        let wanted = Array(missing.prefix(LedgerLimits.ownersPerRequest))
        guard !wanted.isEmpty, reply(.wantOwners(wanted), to: peer, &context) else {
            return
        }
        for handle in wanted where ownerRequests.count < LedgerLimits.ownerRequests {
            let attempts = ownerRequests[handle]?.attempts ?? 0
            ownerRequests[handle] = OwnerRequest(sentAt: now, attempts: attempts + 1)
        }
        if missing.count > wanted.count {
            scheduleSync(with: peer, to: now + LedgerTiming.continuation)
        }
    }
}
