import Cryptography
import MeshBase
import NetAddress

/// Encrypts and counts the datagrams of path discovery, and holds what detects replays.
struct PathWire {
    var configuration: PathConfiguration
    var messages: MemberMessages = MemberMessages()
    var replayLimits: ReplayLimits = ReplayLimits()
    /// The entries that hellos and welcomes carry; see ``RejectedContact/admissions``.
    var admissions: [[UInt8]] = []
    private(set) var sentBytes: [String: UInt64] = [:]

    init(configuration: PathConfiguration) { self.configuration = configuration }

    /// Adds `datagram` to the bytes sent under `name`, and returns it.
    mutating func counting(_ datagram: [UInt8], as name: String) -> [UInt8] {
        sentBytes[name, default: 0] += UInt64(datagram.count)
        return datagram
    }

    /// Encrypts `body` for a member. Returns `nil` if the member's key is invalid.
    mutating func seal(_ body: [UInt8], for node: NodeID, random: inout SeededGenerator) -> [UInt8]?
    {
        messages.seal(body, for: node, configuration, random: &random).map {
            counting($0, as: PathMessage.name(of: body))
        }
    }

    /// Encrypts `body` for any holder of the token.
    mutating func sealContact(
        _ kind: EnvelopeKind, _ body: [UInt8], as name: String, random: inout SeededGenerator
    ) -> [UInt8] {
        counting(configuration.keys.sealContact(kind, body, random: &random), as: name)
    }

    /// Sends a hello or a welcome.
    mutating func sendContact(
        _ kind: EnvelopeKind, _ transaction: [UInt8], to address: SocketAddress,
        _ context: inout PathContext
    ) {
        let message = ContactMessage(
            transaction: transaction, suites: configuration.suites,
            capabilities: configuration.capabilities, bootNonce: configuration.bootNonce,
            observed: address, credential: configuration.credential, admissions: admissions)
        let body = message.encode(
            kind: kind, meshID: configuration.meshID, key: configuration.signingKey)
        let name = kind == .hello ? "hello" : "welcome"
        let datagram = sealContact(kind, body, as: name, random: &context.random)
        context.act(.send(datagram, to: address))
    }

    /// Returns a hello or a welcome whose signatures are valid.
    func openContact(_ datagram: [UInt8], _ kind: EnvelopeKind) throws(PathDropReason) -> (
        body: [UInt8], message: ContactMessage, credential: PeerCredential
    ) {
        guard let body = configuration.keys.openContact(datagram),
            let contact = ContactMessage.decode(
                body, kind: kind, meshID: configuration.meshID,
                verify: configuration.verifyCredential)
        else { throw .unauthenticated }
        return (body, contact.message, contact.credential)
    }
}
