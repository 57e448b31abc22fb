import Configuration
import PortForwarding

extension Mesh {
    /// A TCP connection to a member.
    ///
    /// One task can read while another writes. Cancelling a task during a call resets the
    /// connection, and so does releasing the connection without ``close()``.
    public final class Connection: Sendable {
        private let streams: MemberStreams
        private let id: UInt64
        private let peer: HostAndPort

        init(_ streams: MemberStreams, peer: HostAndPort) {
            self.streams = streams
            self.peer = peer
            id = streams.makeID()
        }

        deinit { streams.reset(id) }

        /// Waits for data, and returns between 1 and `limit` bytes.
        ///
        /// - Returns: `nil` once the member has finished sending.
        /// - Throws: if the connection was reset, so that truncated data never looks complete.
        public func read(upTo limit: Int = 65_536) async throws(MeshError) -> [UInt8]? {
            guard limit > 0 else {
                throw MeshError(
                    .invalidArgument, "cannot read \(limit) bytes", fix: "use a limit of at least 1"
                )
            }
            let bytes = try await perform(.read(limit: limit))
            return bytes.isEmpty ? nil : bytes
        }

        /// Sends all of `bytes`. Waits while the member reads more slowly than you write.
        ///
        /// - Throws: if the connection was reset, or after ``finishWriting()``.
        public func write(_ bytes: [UInt8]) async throws(MeshError) {
            try await perform(.write(bytes))
        }

        /// Waits until the member has acknowledged all data, then signals the end of it (a
        /// half-close). You can still read.
        ///
        /// - Throws: if the connection was reset.
        public func finishWriting() async throws(MeshError) {
            try await perform(.finishWriting)
        }

        /// Finishes writing, discards unread data and frees the connection. Closing a closed
        /// connection has no effect.
        ///
        /// - Throws: if the member does not acknowledge all data within 10 seconds.
        public func close() async throws(MeshError) {
            do throws(MemberStreams.Failure) {
                _ = try await streams.perform(.close, on: id)
            } catch {
                guard error == .closed else { throw MeshError(error, peer: peer) }
            }
        }

        @discardableResult
        func perform(_ operation: MemberStreams.Operation) async throws(MeshError) -> [UInt8] {
            do throws(MemberStreams.Failure) {
                return try await streams.perform(operation, on: id)
            } catch {
                throw MeshError(error, peer: peer)
            }
        }
    }
}
