import ClusterHost
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import NetAddress

// A minimal daemon for process lifetime tests. It bootstraps a datastore, prints its progress on
// stdout, and waits to be killed. With `internal-supervise`, it runs as the supervisor.
//
//     ClusterHostProbe daemon DIRECTORY ADDRESS SECONDS release|hold
//     ClusterHostProbe client DIRECTORY ADDRESS NODE
//     ClusterHostProbe stop-k3s-workloads INTERFACE

let arguments = CommandLine.arguments
if arguments.count > 1, arguments[1] == supervisorArgument {
    exit(superviseDatastore(arguments))
}
if arguments.count == 3, arguments[1] == "stop-k3s-workloads" {
    let problems = stopK3sWorkloads(K3sSettings(interface: arguments[2]))
    for problem in problems { print(problem) }
    exit(problems.isEmpty ? 0 : 1)
}
if arguments.count == 5, arguments[1] == "client", let server = IPAddress(arguments[3]) {
    var check = ClientCheck(directory: arguments[2], server: server, node: arguments[4])
    try check.run()
    exit(check.hasFailed ? 1 : 0)
}
guard arguments.count == 6, arguments[1] == "daemon", let address = IPAddress(arguments[3]),
    let seconds = Int(arguments[4])
else { exit(2) }
let releases = arguments[5] == "release"

let node = NodeID(Bytes32(word0: 7, word1: 7, word2: 7, word3: 7))
let identity = HostIdentity(
    name: "probe-000000", node: node, ipv4: address, ipv6: .v6(0xFD00 << 48, 7),
    dnsName: "probe.mesh.internal")

@Sendable func say(_ text: String) {
    let bytes = Array((text + "\n").utf8)
    _ = write(1, bytes, bytes.count)
}

nonisolated(unsafe) var executor: ClusterExecutor?
let settings = ClusterExecutor.Settings(
    directory: arguments[2],
    privateKey: StaticPrivateKey(SecretBytes(Bytes32(word0: 1, word1: 2, word2: 3, word3: 4))),
    clusterToken: "probe")
let started = ClusterExecutor(settings: settings) { report in
    switch report {
    case .founded(let cluster, _):
        guard releases else { return say("founded") }
        executor?.execute(.release(cluster))
        // Commands run in order, so the probe's report means that the release is complete.
        executor?.execute(.probe())
    case .observed: say("released")
    case .stillStarting: break
    default: say("unexpected \(report)")
    }
}
executor = started

var time = timespec()
clock_gettime(CLOCK_BOOTTIME, &time)
let now = BootInstant(nanoseconds: UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
started.execute(.found(identity, generation: 1, deadline: now + .seconds(seconds)))
while true { pause() }
