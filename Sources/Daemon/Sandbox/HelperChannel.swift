import CSandbox
import FoundationEssentials
import Glibc
import MeshBase
import Synchronization

/// One end of the stream socket between the network process and the root helper.
///
///     length of the body (4), call number (4), kind (1), body
///
/// Descriptors travel with the first byte. Both ends are the same binary, so there is no version.
package final class HelperChannel: Sendable {
    /// What a message's body contains.
    package enum Kind: UInt8, Sendable {
        /// A ``HelperRequest`` or a ``HelperEvent`` in JSON, or the response to a request.
        case regular
        /// A ``HelperFailure`` in JSON.
        case failure
        /// An encoded ``FileRequest``.
        case fileRequest
    }

    package struct Message: Sendable {
        /// Pairs a response with its request; 0 if none is expected.
        package var call: UInt32
        package var kind: Kind = .regular
        package var body: Data
        /// The receiver owns them.
        package var descriptors: [Int32] = []

        package init(call: UInt32, body: Data, descriptors: [Int32] = []) {
            self.call = call
            self.body = body
            self.descriptors = descriptors
        }

        package init(call: UInt32, _ value: some Encodable, descriptors: [Int32] = []) {
            let encoder = JSONEncoder()
            encoder.userInfo = Diagnostic.keepsTypes
            self.init(
                call: call, body: (try? encoder.encode(value)) ?? Data(),
                descriptors: descriptors)
        }

        package func value<Value: Decodable>(as type: Value.Type = Value.self) -> Value? {
            let decoder = JSONDecoder()
            decoder.userInfo = Diagnostic.keepsTypes
            return try? decoder.decode(type, from: body)
        }
    }

    /// In bytes. The largest message is the configuration, whose main file has at most 1 MiB.
    package static let bodyLimit: Int = 8 << 20
    private static let headerSize: Int = 9

    private let socket: Int32
    private let sending: Mutex<Void> = Mutex(())

    package init(socket: Int32) {
        self.socket = socket
    }

    deinit { close(socket) }

    /// Returns whether the message was sent. The sender keeps its descriptors.
    @discardableResult
    package func send(_ message: Message) -> Bool {
        guard message.body.count <= Self.bodyLimit else { return false }
        var writer = ByteWriter(capacity: Self.headerSize)
        writer.write(UInt32(clamping: message.body.count))
        writer.write(message.call)
        writer.write(message.kind.rawValue)
        var rest = (writer.bytes + Array(message.body))[...]
        var descriptors = message.descriptors
        return sending.withLock { _ in
            while !rest.isEmpty {
                let sent = rest.withUnsafeBytes {
                    csandbox_send(
                        socket, $0.baseAddress, $0.count, descriptors,
                        Int32(clamping: descriptors.count))
                }
                if sent == -Int(EINTR) { continue }
                guard sent > 0 else { return false }
                rest = rest.dropFirst(sent)
                descriptors = []
            }
            return true
        }
    }

    /// Makes the other end's ``receive()`` return `nil`.
    package func finishSending() { shutdown(socket, Int32(SHUT_WR)) }

    /// Blocks until a message arrives. Only one thread may call it.
    ///
    /// - Returns: `nil` if the other process has exited, or has sent an invalid header.
    package func receive() -> Message? {
        var descriptors: [Int32] = []
        guard let header = read(Self.headerSize, &descriptors) else { return nil }
        var reader = ByteReader(header)
        guard let length = try? reader.readUInt32(), length <= Self.bodyLimit,
            let call = try? reader.readUInt32(), let kind: Kind = try? reader.readCase("kind"),
            let body = read(Int(length), &descriptors)
        else { return nil }
        var message = Message(call: call, body: Data(body), descriptors: descriptors)
        message.kind = kind
        return message
    }

    private func read(_ count: Int, _ descriptors: inout [Int32]) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: count)
        var filled = 0
        while filled < count {
            var arrived = [Int32](repeating: -1, count: Int(CSANDBOX_DESCRIPTOR_LIMIT))
            var arrivedCount: Int32 = 0
            let size = bytes.withUnsafeMutableBytes {
                csandbox_receive(
                    socket, $0.baseAddress?.advanced(by: filled), count - filled, &arrived,
                    &arrivedCount)
            }
            if size == -Int(EINTR) { continue }
            guard size > 0 else { return nil }
            filled += size
            for descriptor in arrived.prefix(Int(arrivedCount)) {
                if descriptors.count < arrived.count {
                    descriptors.append(descriptor)
                } else {
                    close(descriptor)
                }
            }
        }
        return bytes
    }
}
