import MeshBase

extension EtcdAlarm {
    /// The finding of a server whose etcd has this alarm.
    package var finding: Diagnostic {
        let text =
            self == .unknownType
            ? "etcd has raised an unknown alarm, and may reject all writes"
            : "etcd has raised the alarm CORRUPT, and rejects all writes"
        return Diagnostic(.datastoreAlarm, text, cause: cause, remedy: remedy)
    }

    private var cause: String {
        switch self {
        case .unknownType, .corrupt: ""
        case .corruptWithEqualData: "no server that responds has different data"
        case .corruptHere: "the data on this machine differs from that of most servers"
        case .corruptElsewhere: "the data on another server differs from that of most servers"
        case .corruptWithoutMajority: "the servers have different data, and no majority agrees"
        }
    }

    /// A repair follows the disarming, because a restore writes to etcd, and so does the removal of
    /// a Kubernetes Node.
    private var remedy: Remedy {
        let disarm = Self.etcdctl("alarm disarm")
        return switch self {
        case .unknownType:
            Remedy(Self.etcdctl("alarm list")).then(.manual("fix the cause that etcd logs"))
                .then(disarm)
        case .corrupt:
            Remedy(.manual("compare the output of `etcdctl endpoint hashkv` on all servers"))
                .then(disarm)
                .then(.run(.clusterRejoin, on: .described("any server that differs from most")))
        case .corruptWithEqualData: Remedy(disarm)
        case .corruptHere: Remedy(disarm).then(.run(.clusterRejoin, on: .thisMachine))
        case .corruptElsewhere: Remedy(.run(.doctor, on: .described("each other server")))
        case .corruptWithoutMajority:
            Remedy(.manual("compare their keys with `etcdctl get --consistency=s`")).then(disarm)
                .then(
                    .run(.clusterRestore(without: []), on: .described("the server that is intact")))
        }
    }

    private static func etcdctl(_ arguments: String) -> Remedy.Action {
        .shell("eval \"$(edgevpn-swift cluster env)\" && etcdctl \(arguments)")
    }
}
