import Configuration
import PortForwarding
import ProcessSupport
import Proxy
import Storage

/// Why a call failed, and how to fix it. It never contains the token.
public struct MeshError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of failure. Later versions may add cases.
    public enum Code: Hashable, Sendable {
        /// An option or argument is invalid, or a call overlaps another on the same connection.
        case invalidArgument
        /// The state directory, the UDP port or the TCP stack is unavailable.
        case cannotStart
        /// The node was stopped, or has failed.
        case stopped
        /// The name or address does not belong to the mesh.
        case unknownHost
        /// The member is reachable, but nothing listens on the port.
        case connectionRefused
        /// The member did not respond in time.
        case timedOut
        /// The member reset the connection or stopped responding.
        case connectionReset
        /// The connection was closed on this side.
        case connectionClosed
        /// The node has reached its limit of open connections.
        case tooManyConnections
        /// The calling task was cancelled.
        case cancelled
    }

    /// The kind of failure, for your code to act on.
    public let code: Code
    /// What went wrong, for people to read.
    public let cause: String
    /// What to do about it, for people to read.
    public let fix: String

    /// The cause and the fix, on one line.
    public var description: String { "\(cause); \(fix)" }

    init(_ code: Code, _ cause: String, fix: String) {
        self.code = code
        self.cause = cause
        self.fix = fix
    }
}

extension MeshError {
    static let stopped: MeshError = MeshError(
        .stopped, "the node has stopped", fix: "call Mesh.join to start another")
    static let copiedState: MeshError = MeshError(
        .stopped, "the node stopped because another running node has a copy of its state directory",
        fix: "call Mesh.join again; the node then gets a new identity")
    static let cancelled: MeshError = MeshError(
        .cancelled, "the task was cancelled", fix: "try again from a task that is not cancelled")

    static func notOnline(_ name: String, online: [String]) -> MeshError {
        MeshError(
            .timedOut, "the member \(name) did not come online in time",
            fix: online.isEmpty
                ? "no member is reachable: check that one is running with the same token, or add "
                    + "its address to Options.peers"
                : "check the name; the members online include "
                    + online.prefix(10).joined(separator: ", "))
    }

    /// Converts a node's failure, and replaces advice that applies only to the command.
    init(_ error: any Error, code: Code) {
        guard let problem = error as? NodeServiceError else {
            self =
                error is CancellationError
                ? .cancelled : MeshError(code, "\(error)", fix: "check the output of Options.log")
            return
        }
        let fix: String =
            switch problem {
            case .portTaken: "set Options.port to a free port, or to nil"
            case .otherMesh:
                "move that directory elsewhere, or choose another Options.stateDirectory"
            case .storage(.locked): "stop the node that uses it, or choose another stateDirectory"
            default: problem.fix.replacing("--state-dir", with: "Options.stateDirectory")
            }
        self.init(code, "\(problem)", fix: fix)
    }

    init(_ failure: MemberStreams.Failure, peer: HostAndPort) {
        self =
            switch failure {
            case .notConnected(.unknownName):
                MeshError(
                    .unknownHost, "no known member is named \(peer.host)",
                    fix: "check the name with members(), or call waitForMember(named:) first")
            case .notConnected(.outside):
                MeshError(
                    .unknownHost, "\(peer.host) is outside the mesh",
                    fix: "use a member's name or mesh address")
            case .notConnected(.refused):
                MeshError(
                    .connectionRefused, "\(peer) refused the connection",
                    fix: "check that a server listens on that port of the member's mesh address")
            case .notConnected(.silent), .notConnected(.connected):
                MeshError(
                    .timedOut, "\(peer) did not respond",
                    fix: "check that it is another member, is online, and that its firewall "
                        + "allows the port")
            case .tooManyConnections(let limit):
                MeshError(
                    .tooManyConnections, "the node has reached its limit of \(limit) connections",
                    fix: "close the connections that you no longer use")
            case .broken:
                MeshError(
                    .connectionReset, "the connection to \(peer) was reset or timed out",
                    fix: "connect again, and repeat what the member has not confirmed")
            case .closed:
                MeshError(
                    .connectionClosed, "the connection to \(peer) is closed",
                    fix: "open a new connection")
            case .busy:
                MeshError(
                    .invalidArgument, "another call on the connection to \(peer) has not returned",
                    fix: "use at most one task to read, and one to write and close")
            case .cancelled: .cancelled
            case .stopped: .stopped
            }
    }
}
