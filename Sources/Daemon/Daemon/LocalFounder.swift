import Cryptography
import Glibc
import LinuxIO
import Membership
import MeshBase
import MeshNode
import Runtime
import Storage

/// This machine as the founder of a mesh that is being created on it.
package struct LocalFounder {
    package let directory: StateDirectory
    package let node: NodeID

    /// Why this machine cannot be the founder, as a clause that completes a sentence.
    package struct Obstacle: Error {
        package let text: String
    }

    /// Opens the state directory that `up` will use, and creates the machine's identity if
    /// necessary.
    package static func find(stateDirectory: String?) throws(Obstacle) -> LocalFounder {
        guard geteuid() == 0 else { throw Obstacle(text: "the command was not run as root") }
        do throws(StorageError) {
            let directory = try StateDirectory(try StateLocation.find(chosen: stateDirectory))
            // Votes and the bootstrap state must be persistent.
            if directory.isDurable, try !directory.holds("membership") {
                return LocalFounder(
                    directory: directory, node: try MachineIdentity.node(in: directory))
            }
        } catch .locked {
            throw Obstacle(text: "this machine is already in a mesh")
        } catch {
            throw Obstacle(text: "\(error)")
        }
        throw Obstacle(
            text: "the state directory belongs to another mesh or is not persistent")
    }
}

/// Accesses a machine's identity keys without a running node.
package enum MachineIdentity {
    /// Returns the node ID in a state directory, and generates the keys if they do not exist.
    package static func node(
        in directory: StateDirectory, hardware: Bytes32 = HardwareFingerprint.current()
    ) throws(StorageError) -> NodeID {
        let secrets: IdentitySecrets
        if let stored = try IdentityFile.load(in: directory) {
            secrets = stored
        } else {
            secrets = IdentitySecrets(signingSeed: .random(), tunnelSecret: .random())
            try IdentityFile.create(secrets, in: directory)
            HardwareFingerprint.record(hardware, in: directory)
        }
        return SigningKey(seed: secrets.signingSeed).publicKey
    }
}

extension SecretBytes {
    /// Returns 32 bytes from the kernel's random number generator.
    package static func random() -> SecretBytes {
        var bytes = SystemRandom.bytes(SecretBytes.count)
        defer { zeroize(&bytes) }
        return SecretBytes(copying: bytes)
    }
}
