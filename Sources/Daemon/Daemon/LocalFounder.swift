import Cryptography
import Glibc
import Membership
import MeshBase
import MeshNode
import Runtime
import Storage

/// This machine as the founder of a mesh that is being made on it.
package struct LocalFounder {
    package let directory: StateDirectory
    package let node: NodeID

    /// Why a machine cannot be the founder, in words that end a sentence.
    package struct Obstacle: Error {
        package let text: String
    }

    /// Opens the state directory in which `up` will run, and makes the machine's identity where it has
    /// none yet.
    package static func find(stateDirectory: String?) throws(Obstacle) -> LocalFounder {
        guard geteuid() == 0 else { throw Obstacle(text: "the command was not run as root") }
        do throws(StorageError) {
            let directory = try StateDirectory(try StateLocation.find(chosen: stateDirectory))
            // Votes and what was founded must not be forgotten.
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

/// The keys that make a machine itself, outside a running node.
package enum MachineIdentity {
    /// The node id of the machine with this state; its keys are made when there are none.
    package static func node(in directory: StateDirectory) throws(StorageError) -> NodeID {
        let secrets: IdentitySecrets
        if let stored = try IdentityFile.load(in: directory) {
            secrets = stored
        } else {
            secrets = IdentitySecrets(signingSeed: .random(), tunnelSecret: .random())
            try IdentityFile.create(secrets, in: directory)
            HardwareFingerprint.record(in: directory)
        }
        return SigningKey(seed: secrets.signingSeed).publicKey
    }
}

extension SecretBytes {
    /// Thirty-two bytes of the kernel's generator.
    package static func random() -> SecretBytes {
        var generator = SystemRandomNumberGenerator()
        var bytes = (0..<SecretBytes.count).map { _ in
            UInt8.random(in: .min ... .max, using: &generator)
        }
        defer { zeroize(&bytes) }
        return SecretBytes(copying: bytes)
    }
}
