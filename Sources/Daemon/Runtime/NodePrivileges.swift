import ClusterModel
import HostNetwork
import LinuxIO
import Logging
import MeshBase
import MeshNode
import NetAddress
import Storage

/// What a node needs root for, except for its datastore. Calls block.
package protocol NodePrivileges: Sendable {
    /// Reaches the state directory.
    var fileSystem: any FileSystem { get }
    /// Whether the service manager is restarting this process.
    var isServiceRestarting: Bool { get }

    func stateLocation(chosen: String?) throws(StorageError) -> StateLocation
    func hardwareFingerprint() -> Bytes32
    /// See ``HardwareSecret``.
    func hardwareSecret(isUUIDPublic: Bool) -> Bytes32?
    /// This machine's own pod networks.
    func podNetworks(stateDirectory: String) -> [IPPrefix]
    /// The address with which this machine joined its datastore.
    func clusterAddress(stateDirectory: String) -> IPAddress?
    /// Returns a descriptor for a ``BoundedTextFile``.
    func createBootstrapLog(_ path: String) throws(SystemCallError) -> Int32
    /// Returns a descriptor for the table of pinned flows.
    func openFlowFile(interface: String) throws(SystemCallError) -> Int32
    func startDeviceGuard(_ interface: String, pinFile: String?) throws(SystemCallError)
        -> PersistentDevice.Release
    /// - Parameter intent: `nil` for a node without an interface.
    func makeHost(_ intent: HostIntent?, logger: Logger) throws(SystemCallError) -> any HostControl
    /// The commands that would let the interface's traffic in; `nil` if the rules cannot be read.
    func firewallRemedies(interface: String) -> [FirewallCommand]?
    /// `nil` if the firewall accepts multicast DNS, or the rules cannot be read.
    func multicastBlock(interface: String?) -> MulticastBlock?
    /// `nil` if the rules cannot be read.
    func outputBlock(interface: String?, port: UInt16) -> OutputBlock?
    func resolverReport() -> ResolverReport?
}

/// Uses the privileges of this process.
package struct OwnPrivileges: NodePrivileges {
    package init() {}

    package var fileSystem: any FileSystem { LinuxFileSystem() }
    package var isServiceRestarting: Bool { ServiceRestart.isUnderWay }

    package func stateLocation(chosen: String?) throws(StorageError) -> StateLocation {
        try StateLocation.find(chosen: chosen)
    }

    package func hardwareFingerprint() -> Bytes32 { HardwareFingerprint.current() }

    package func hardwareSecret(isUUIDPublic: Bool) -> Bytes32? {
        HardwareSecret.current(isUUIDPublic: isUUIDPublic)
    }

    package func podNetworks(stateDirectory: String) -> [IPPrefix] {
        LocalPods.ownNetworks(stateDirectory: stateDirectory)
    }

    package func clusterAddress(stateDirectory: String) -> IPAddress? {
        SystemFile.text(ClusterRecordFile.path(inStateDirectory: stateDirectory)).flatMap {
            ClusterRecordFile.address(in: ClusterRecordFile.fields(in: $0))
        }
    }

    package func createBootstrapLog(_ path: String) throws(SystemCallError) -> Int32 {
        try BoundedTextFile.create(path)
    }

    package func openFlowFile(interface: String) throws(SystemCallError) -> Int32 {
        try RunDirectory.openFlowFile(interface: interface)
    }

    package func startDeviceGuard(
        _ interface: String, pinFile: String?
    ) throws(SystemCallError) -> PersistentDevice.Release {
        try PersistentDevice.startGuard(interface, pinFile: pinFile)
    }

    package func makeHost(
        _ intent: HostIntent?, logger: Logger
    ) throws(SystemCallError) -> any HostControl {
        try HostReconciler(intent) { text, isWarning in
            logger.log(level: isWarning ? .warning : .notice, "\(text)")
        }
    }

    package func firewallRemedies(interface: String) -> [FirewallCommand]? {
        HostFirewall.read()?.remedies(for: .input(from: interface, policy: .never))
    }

    package func multicastBlock(interface: String?) -> MulticastBlock? {
        MulticastBlock.observe(mesh: interface ?? "")
    }

    package func outputBlock(interface: String?, port: UInt16) -> OutputBlock? {
        OutputBlock.observe(mesh: interface, port: port)
    }

    package func resolverReport() -> ResolverReport? { ResolverReport() }
}
