import Glibc

/// A failed system call: the operation and its errno.
package struct SystemCallError: Error, Hashable, Sendable, CustomStringConvertible {
    package let operation: String
    /// A positive `errno` value.
    package let code: Int32

    /// - Parameter code: An error number of either sign; shims return negative ones.
    package init(_ operation: String, code: Int32 = errno) {
        self.operation = operation
        self.code = code.magnitude > 0 ? Int32(code.magnitude) : EIO
    }

    /// Records `errno`, and then closes the descriptor that the operation failed on.
    package init(_ operation: String, closing descriptor: Int32) {
        self.init(operation)
        close(descriptor)
    }

    package var description: String {
        var buffer = [CChar](repeating: 0, count: 128)
        guard strerror_r(code, &buffer, buffer.count) == 0 else {
            return "\(operation): error \(code)"
        }
        let text = buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        return "\(operation): \(String(decoding: text, as: UTF8.self))"
    }
}
