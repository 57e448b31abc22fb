import MeshNode
import ProcessSupport
import Storage
import Synchronization

extension NodeRuntime {
    /// Marks the state directory once the node has given up its identity, and reports that.
    func noteConcession() {
        guard let clone = node.peek({ $0.supersededBy }),
            !hasConceded.exchange(true, ordering: .relaxed)
        else {
            return
        }
        startup = nil
        // A clone of an earlier release does not report its hostname.
        let hostname = clone.hostname.isEmpty ? node.configuration.hostname : clone.hostname
        writer.write(.peerCache(PeerCache.adding(clone.address, to: store.restored.peerCache)))
        do throws(StorageError) {
            try CopiedState.mark(cloneHostname: hostname, in: store.directory)
            concessions.continuation.yield(nil)
        } catch {
            concessions.continuation.yield(error)
        }
    }

    /// Waits until the node has given up its identity to a clone. The node is inert from then on.
    ///
    /// - Returns: `false` if the task was cancelled first.
    /// - Throws: if the state directory cannot be marked as a copy.
    package nonisolated func waitForConcession() async throws(NodeServiceError) -> Bool {
        for await failure in concessions.stream {
            if let failure { throw .storage(failure) }
            return true
        }
        return false
    }
}
