import AdminLog
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// What a command waits for after it has removed a machine.
extension TrustModel {
    var onlineServers: [TrustMemberModel] { members.filter { $0.role == .server && $0.online } }

    /// - Parameter member: can be from an earlier response.
    func isOnline(_ member: TrustMemberModel) -> Bool {
        members.contains { $0.id == member.id && $0.online }
    }

    func datastoreMayList(_ name: String) -> Bool {
        // An empty list only shows that no server has reported the members.
        datastoreServers.isEmpty || (datastoreServers + datastoreAgents).contains(name)
    }

}
