import MeshBase
import NetAddress

extension DatastoreKind {
    package static let etcd: DatastoreKind = {
        var kind = DatastoreKind("etcd")
        kind.serverPorts = [UInt16(EtcdPlan.clientPort), UInt16(EtcdPlan.peerPort)]
        kind.privatePorts = kind.serverPorts
        kind.isRestorable = true
        kind.movesLeader = true
        kind.catchUpLimit = EtcdPlan.catchUpLimit
        return kind
    }()
}

/// Pure functions that generate etcd's names and configuration and read its data. They target
/// 3.4 and use only options that 3.5 and 3.6 kept.
package enum EtcdPlan {
    /// etcd's registered ports.
    package static let clientPort = 2379
    package static let peerPort = 2380
    /// In milliseconds. A follower waits one to two election timeouts before it campaigns, so two
    /// rounds take at most 6 s. The timeout is ten times a round trip between continents. All
    /// members should use the same values, so these are constants.
    package static let heartbeatInterval = 150
    package static let electionTimeout = 1500
    /// Enough to copy a database at etcd's default quota of 2 GiB over 5 Mbit/s.
    package static let catchUpLimit: Duration = .seconds(3600)
    /// How long a learner may write nothing. The leader repeats the first megabyte of its log at
    /// every heartbeat until it is acknowledged, and the copies can occupy a slow link for minutes.
    /// After this time, the leader's queue of 4,096 messages overflows and the repetitions resume.
    package static let stallLimit: Duration = .seconds(600)
    /// A 63-byte hostname, a dash and six digits.
    package static let nameLimit = 70
    /// The prefix under which agents register themselves in the datastore.
    package static let agentPrefix = "/edgevpn-swift/agents/"
    /// More agents than a mesh of the planned size (1,000 nodes) has.
    package static let agentLimit = 4096
    /// Bounds the parser's output. Real etcd clusters are far smaller.
    package static let memberLimit = 64

    /// Returns a name such as `host-1a2b3c`. Hostnames may repeat, but node IDs do not.
    package static func memberName(hostname: String, node: NodeID) -> String {
        var label = [UInt8]()
        for byte in hostname.utf8.prefix(63) {
            switch byte {
            case UInt8(ascii: "A")...UInt8(ascii: "Z"): label.append(byte + 32)
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"):
                label.append(byte)
            default: label.append(UInt8(ascii: "-"))
            }
        }
        while label.first == UInt8(ascii: "-") { label.removeFirst() }
        if label.isEmpty { label = Array("node".utf8) }
        return MemberName(hostname: String(decoding: label, as: UTF8.self), node: node).description
    }

    package static func peerURL(_ address: IPAddress) -> String {
        "https://\(address):\(peerPort)"
    }

    package static func clientURL(_ address: IPAddress) -> String {
        "https://\(address):\(clientPort)"
    }

    /// The address in `https://a.b.c.d:port`; `nil` for anything but a literal IPv4 URL.
    package static func address(inURL url: some StringProtocol) -> IPAddress? {
        guard url.hasPrefix("https://") else { return nil }
        return SocketAddress(String(url.dropFirst(8))).flatMap { $0.ip.isIPv4 ? $0.ip : nil }
    }

    /// The inputs to etcd's configuration file.
    package struct Configuration: Hashable, Sendable {
        package var name: String
        package var address: IPAddress
        package var dataDirectory: String
        package var authorityFile: String
        package var certificateFile: String
        package var keyFile: String

        package var initialCluster: InitialCluster
        package var isNewCluster: Bool
        package var clusterToken: String

        package init(
            name: String, address: IPAddress, dataDirectory: String, authorityFile: String,
            certificateFile: String, keyFile: String, initialCluster: InitialCluster,
            isNewCluster: Bool, clusterToken: String
        ) {
            self.name = name
            self.address = address
            self.dataDirectory = dataDirectory
            self.authorityFile = authorityFile
            self.certificateFile = certificateFile
            self.keyFile = keyFile
            self.initialCluster = initialCluster
            self.isNewCluster = isNewCluster
            self.clusterToken = clusterToken
        }

        /// The file's text. `initial-*` keys are ignored by etcd once its data directory exists.
        package var text: String {
            let peer = peerURL(address).yamlQuoted
            let client = clientURL(address).yamlQuoted
            let security = """
                  cert-file: \(certificateFile.yamlQuoted)
                  key-file: \(keyFile.yamlQuoted)
                  trusted-ca-file: \(authorityFile.yamlQuoted)
                  client-cert-auth: true
                """
            return """
                name: \(name.yamlQuoted)
                data-dir: \(dataDirectory.yamlQuoted)
                listen-peer-urls: \(peer)
                listen-client-urls: \(client)
                initial-advertise-peer-urls: \(peer)
                advertise-client-urls: \(client)
                initial-cluster: \(initialCluster.text.yamlQuoted)
                initial-cluster-token: \(clusterToken.yamlQuoted)
                initial-cluster-state: \(isNewCluster ? "new" : "existing")
                strict-reconfig-check: true
                pre-vote: true
                heartbeat-interval: \(heartbeatInterval)
                election-timeout: \(electionTimeout)
                auto-compaction-mode: periodic
                auto-compaction-retention: '1h'
                logger: zap
                log-level: info
                log-outputs: [stderr]
                client-transport-security:
                \(security)
                peer-transport-security:
                \(security)
                \(gatewayKey) true

                """
        }
    }

    /// etcd serves its JSON API by default only if it has no configuration file.
    private static let gatewayKey: String = "enable-grpc-gateway:"

    /// Returns the text of a configuration file with the directory of each path replaced, and with the
    /// settings that earlier releases wrote differently or not at all.
    package static func configuration(_ text: String, movedTo directory: String) -> String {
        var text = text
        if !text.contains("\n" + gatewayKey) {
            text += (text.hasSuffix("\n") ? "" : "\n") + gatewayKey + " true\n"
        }
        let keys = ["data-dir: ", "  cert-file: ", "  key-file: ", "  trusted-ca-file: "]
        return text.split(separator: "\n", omittingEmptySubsequences: false).map { line in
            if line == "heartbeat-interval: 400" {
                return "heartbeat-interval: \(heartbeatInterval)"
            }
            if line == "election-timeout: 3000" { return "election-timeout: \(electionTimeout)" }
            guard let key = keys.first(where: { line.hasPrefix($0) }) else { return String(line) }
            let name = String(line).fileName.prefix { !"'\"".contains($0) }
            return key + "\(directory)/\(name)".yamlQuoted
        }.joined(separator: "\n")
    }

}

// MARK: - Reading etcd's data

extension DatastoreMember {
    /// Bounds what etcd returned, because any holder of a certificate can modify a member.
    package init(id: UInt64, name: String, peerURLs: [String], isLearner: Bool) {
        self.init(
            id: id, name: MemberName.sanitized(name, limit: EtcdPlan.listedNameLimit),
            ipv4: peerURLs.first.flatMap { EtcdPlan.address(inURL: $0) }, isStarted: !name.isEmpty,
            isLearner: isLearner)
    }

    package var isVoter: Bool { isStarted && !isLearner }

    /// The name, or the ID as `etcdctl member list` prints it for a member that has never started.
    package var displayName: String { name.isEmpty ? String(id, radix: 16) : name }
}

extension EtcdPlan {
    /// K3s appends nine characters to a Node's name, which has at most 63.
    fileprivate static let listedNameLimit: Int = 72

    /// Reads an agent's registration. Returns `nil` for other keys, which any client can write.
    package static func agent(key: String, value: String) -> ClusterAgent? {
        guard key.hasPrefix(agentPrefix),
            let node = Bytes32(hex: key.dropFirst(agentPrefix.count)), value.utf8.count <= nameLimit
        else { return nil }
        return ClusterAgent(name: MemberName.sanitized(value, limit: nameLimit), node: NodeID(node))
    }

}

// MARK: - Deciding an admission

extension EtcdPlan {
    /// What the admitting server does next for one joiner.
    package enum AdmissionStep: Hashable, Sendable {
        /// Remove this member, then decide again with the new list.
        case remove(UInt64)
        case addLearner
        case grantAgent
        case postpone(PostponeReason)
        case refuse(JoinRejectionReason)
        case confirm(UInt64)
    }

    /// Longer than an etcd restart, but short enough for an operator to wait.
    package static let silenceLimit = Duration.seconds(30)

    /// Returns the next step for a join request.
    ///
    /// An existing member with the joiner's name is removed only after the joiner confirms its ID.
    /// IDs are never reused, so a delayed request cannot remove a member that joined later. An
    /// unstarted member at the joiner's address is left over from an earlier attempt and is
    /// removed.
    ///
    /// - Parameter silence: how long the joiner's predecessors have been unreachable. The
    ///   joiner replaces its predecessor after ``silenceLimit``, unless that node is alive in the
    ///   mesh.
    package static func admissionStep(
        _ admission: Admission, members: [DatastoreMember], silence: [UInt64: Duration] = [:]
    ) -> AdmissionStep {
        let joiner = admission.joiner
        if admission.preference == .agent { return .grantAgent }
        if let own = members.first(where: { joiner.isMember(named: $0.name, at: $0.ipv4) }) {
            return admission.replaces == own.id ? .remove(own.id) : .confirm(own.id)
        }
        let predecessor = admission.predecessor(among: members.map(\.name))
        if let former = members.first(where: { $0.name == predecessor }),
            let duration = silence[former.id]
        {
            let isGone =
                duration >= silenceLimit && !admission.livePredecessors.contains(former.name)
            return isGone ? .remove(former.id) : .postpone(.anotherJoining)
        }
        if let sameAddress = members.first(where: { $0.ipv4 == joiner.ipv4 }) {
            return sameAddress.isStarted ? .refuse(.addressInUse) : .remove(sameAddress.id)
        }
        if members.count >= admission.serverLimit {
            if admission.preference == .server { return .postpone(.full) }
            // Do not make the joiner a permanent agent while a slot may still become free.
            let isSettled = members.allSatisfy(\.isVoter)
            return isSettled ? .grantAgent : .postpone(.anotherJoining)
        }
        // etcd allows one learner at a time.
        if members.contains(where: { !$0.isVoter }) {
            return .postpone(.anotherJoining)
        }
        return .addLearner
    }
}
