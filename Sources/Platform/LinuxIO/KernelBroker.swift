import NetAddress
import Synchronization

/// Obtains the kernel objects that a process without root cannot create.
package protocol KernelBroker: Sendable {
    /// Returns what ``TunDevice/openControlDevice()`` would.
    func openTunDevice() throws(SystemCallError) -> Int32

    /// Returns what ``SocketSteering/attach(_:datagrams:streams:)`` would.
    func steer(_ address: SocketAddress, datagrams: Int32, streams: Int32) throws(SystemCallError)
        -> Int32
}

/// Set when the process drops its privileges, which affects all of its threads.
package let kernelBroker: Mutex<(any KernelBroker)?> = Mutex(nil)
