import ClusterModel
import FoundationEssentials

/// The Nodes and volumes in a snapshot of Kubernetes' etcd, read without etcd. The field numbers are
/// those of etcd's mvccpb/kv.proto and of Kubernetes' core/v1/generated.proto.
package struct KubernetesSnapshot {
    private var nodes: [String: FormerNode] = [:]
    private var volumes: [String: LocalVolume] = [:]

    private static let nodePrefix: [UInt8] = Array("/registry/minions/".utf8)
    private static let volumePrefix: [UInt8] = Array("/registry/persistentvolumes/".utf8)

    /// It is empty for a file that is unreadable, or is the snapshot of a plain etcd.
    package init(path: String) {
        guard let file = BoltFile(path: path) else { return }
        // The keys are revisions, so a later entry replaces an earlier one.
        file.forEachEntry(inBucket: "key") { entry in
            // The record starts with its key, after a tag and a length of one or two bytes.
            let record = file[entry.value]
            let key = record.dropFirst(record.dropFirst().first ?? 0 < 0x80 ? 2 : 3)
            let isNode = key.starts(with: Self.nodePrefix)
            guard isNode || key.starts(with: Self.volumePrefix),
                let pair = ProtobufMessage(decoding: Array(record))
            else { return }
            // A deletion has no value. Any other starts with four bytes that identify the encoding.
            let object = pair.byteStrings(5).last
                .flatMap { ProtobufMessage(decoding: Array($0.dropFirst(4))) }?.messages(2).last
            if isNode {
                nodes[pair.text(1)] = object.flatMap(Self.node)
            } else {
                volumes[pair.text(1)] = object.flatMap(Self.volume)
            }
        }
    }

    /// Sorted by claim.
    package var localVolumes: [LocalVolume] { volumes.values.sorted { $0.claim < $1.claim } }

    /// The Node that a machine inherits if it rebuilds the cluster; `nil` if that has its own name.
    package func nodeName(for member: String) -> String? {
        let hostname = FormerNode.hostname(of: member)
        let namesakes = nodes.values.count { FormerNode.hostname(of: $0.member) == hostname }
        let name = Array(nodes.values).inherited(by: member, hasUniqueHostname: namesakes == 1)?
            .name
        return name.flatMap { $0 != member && isSafeName($0) ? $0 : nil }
    }

    private static func node(_ object: ProtobufMessage) -> FormerNode? {
        guard let metadata = object.messages(1).last else { return nil }
        let label = metadata.messages(11).first { $0.text(1) == DatastoreNode.nameLabel }
        return FormerNode(name: metadata.text(1), member: label?.text(2))
    }

    private static func volume(_ object: ProtobufMessage) -> LocalVolume? {
        guard let spec = object.messages(2).last, let claim = spec.messages(4).last,
            object.messages(3).last?.text(1) == "Bound"
        else { return nil }
        let terms = spec.messages(9).flatMap { $0.messages(1) }.flatMap { $0.messages(1) }
        let requirements = terms.flatMap { $0.messages(1) + $0.messages(2) }.map {
            LocalVolume.Requirement(key: $0.text(1), operator: $0.text(2), values: $0.texts(3))
        }
        let directory = spec.messages(2).flatMap { $0.messages(20) + $0.messages(3) }.first
        return LocalVolume(
            claim: "\(claim.text(2))/\(claim.text(3))", requirements: requirements,
            path: directory?.text(1))
    }
}
