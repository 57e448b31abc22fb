import LinuxIO
import MeshBase
import NetAddress
import Proxy
import Transport

/// A program of this machine at one end and a member at the other. Used by the proxy's thread alone.
///
/// It holds no data: what one end does not take yet waits in the buffers of the other.
final class ProxyConnection {
    let token: UInt64
    let socket: StreamSocket
    var stream: UserStream?
    /// What the program says before it is led somewhere; `nil` at a forwarded or served port.
    private var handshake: ProxyHandshake?
    /// Addresses of the member that were not tried yet.
    var candidates: ArraySlice<SocketAddress> = []
    /// What the program is told before the member speaks.
    private var reply: [UInt8] = []
    /// Whether the program's socket is connected; not yet at a served port.
    private(set) var isSocketConnected: Bool
    private(set) var isRelaying = false
    private var programHasEnded = false
    private var programKnowsEnd = false
    private var endsAfterReply = false
    private(set) var isOver = false
    /// When whoever is waited for should have come; `nil` while data flows.
    private(set) var deadline: BootInstant?
    /// `nil` while nobody watches the socket.
    var watched: ReadinessPoller.Interest?

    /// Programs speak at once, and members answer within a round trip or a few.
    private static let setupTimeout = Duration.seconds(10)

    init(
        _ token: UInt64, _ socket: StreamSocket, handshake: ProxyHandshake?, stream: UserStream?,
        at now: BootInstant
    ) {
        self.token = token
        self.socket = socket
        self.handshake = handshake
        self.stream = stream
        isSocketConnected = stream == nil
        deadline = now + ProxyConnection.setupTimeout
    }

    var interest: ReadinessPoller.Interest {
        guard isSocketConnected else { return .output }
        var interest: ReadinessPoller.Interest = []
        if !reply.isEmpty { interest.insert(.output) }
        guard isRelaying, let stream else {
            if handshake != nil, stream == nil, !endsAfterReply { interest.insert(.input) }
            return interest
        }
        if !stream.unread.isEmpty { interest.insert(.output) }
        if !programHasEnded, stream.room > 0 { interest.insert(.input) }
        return interest
    }

    // MARK: - Until it leads somewhere

    /// Reads what the program says; where it wants to go once that is clear.
    func readHandshake() -> ProxyTarget? {
        guard var handshake, candidates.isEmpty, stream == nil, !endsAfterReply else { return nil }
        defer { self.handshake = handshake }
        var bytes: [UInt8] = []
        switch socket.receive(into: &bytes, limit: max(handshake.room, 1)) {
        case .moved: handshake.append(bytes)
        case .wouldBlock: return nil
        case .ended, .failed:
            isOver = true
            return nil
        }
        while true {
            switch handshake.next() {
            case .wait: return nil
            case .reply(let bytes): reply += bytes
            case .connect(let target): return target
            case .refuse(let bytes):
                reply += bytes
                endsAfterReply = true
                return nil
            }
        }
    }

    func wait(for stream: UserStream, at now: BootInstant) {
        self.stream = stream
        deadline = now + ProxyConnection.setupTimeout
    }

    /// Tells the program that it is led nowhere.
    func refuse(_ outcome: ProxyOutcome) {
        if let handshake { reply += handshake.answer(outcome) }
        endsAfterReply = true
    }

    /// The member is there.
    func streamConnected() {
        guard !isRelaying, let stream else { return }
        if let handshake {
            reply += handshake.answer(.connected)
            // There is room: nothing was sent yet, and a handshake is shorter than a window.
            let isTaken = handshake.rest.withUnsafeBufferPointer { stream.write($0) }
            if !isTaken { isOver = true }
        }
        handshake = nil
        candidates = []
        isRelaying = true
        deadline = nil
    }

    /// The program at a served port has answered, or nobody is there.
    func socketReady() {
        guard !isSocketConnected else { return }
        guard socket.pendingError == 0 else {
            isOver = true
            return
        }
        isSocketConnected = true
        isRelaying = true
        deadline = nil
    }

    // MARK: - Data

    /// Moves what both ends take now.
    func relay(through room: UnsafeMutableBufferPointer<UInt8>) {
        sendReply()
        guard isRelaying, !isOver, let stream else { return }
        takeFromProgram(to: stream, through: room)
        giveToProgram(from: stream)
        if stream.hasFailed, stream.unread.isEmpty { isOver = true }
        if programHasEnded, programKnowsEnd { isOver = true }
    }

    private func sendReply() {
        if !reply.isEmpty {
            switch socket.send(reply[...]) {
            case .moved(let count): reply.removeFirst(count)
            case .wouldBlock: return
            case .ended, .failed: isOver = true
            }
        }
        if reply.isEmpty, endsAfterReply { isOver = true }
    }

    private func takeFromProgram(
        to stream: UserStream, through room: UnsafeMutableBufferPointer<UInt8>
    ) {
        while !programHasEnded, !isOver {
            let part = UnsafeMutableBufferPointer(rebasing: room.prefix(stream.room))
            switch socket.receive(into: part) {
            case .moved(let count):
                let bytes = UnsafeBufferPointer(rebasing: part.prefix(count))
                if !stream.write(bytes) { isOver = true }
            case .wouldBlock: return
            case .ended:
                programHasEnded = true
                stream.endSending()
            case .failed: isOver = true
            }
        }
    }

    private func giveToProgram(from stream: UserStream) {
        while reply.isEmpty, !isOver {
            let unread = stream.unread
            guard !unread.isEmpty else { break }
            switch socket.send(unread) {
            case .moved(let count): stream.consume(count)
            case .wouldBlock: return
            case .ended, .failed: isOver = true
            }
        }
        if stream.hasEnded, stream.unread.isEmpty, reply.isEmpty, !programKnowsEnd {
            programKnowsEnd = true
            socket.endSending()
        }
    }
}
