import ClusterHost
import ClusterModel
import Prerequisites
import Testing

/// A server starts with the certified CA, or with one rotated from it. Rotation follows the script
/// in K3s' documentation of `certificate rotate-ca`: the new root is both self-signed and
/// cross-signed by the old one.
@Suite("K3s CA rotation", .needs("openssl"))
struct K3sCARotationTests {
    private final class Machine {
        let scratch = ScratchDirectory()
        private var tls: String { scratch.path + "/k3s/server/tls" }

        /// A member of a cluster with a CA that K3s generated.
        init() {
            run(["/bin/mkdir", "-p", scratch.path + "/cluster", scratch.path + "/etc", tls])
            run(["/bin/mkdir", "-p", scratch.path + "/k3s/server/db/etcd/member/wal"])
            write(
                scratch.path + "/make",
                """
                set -e
                cd \(scratch.path)
                printf 'basicConstraints=critical,CA:true\\nsubjectKeyIdentifier=hash\\n' >ca
                printf 'authorityKeyIdentifier=keyid\\n' >>ca
                key() { openssl ecparam -name prime256v1 -genkey -noout -out $1.key; }
                # NAME SUBJECT ISSUER
                sign() {
                    openssl req -new -key $1.key -subj "/CN=$2" |
                        openssl x509 -req -days 30 -CA $3.crt -CAkey $3.key -set_serial 7 -extfile ca
                }
                # NAME SUBJECT
                root() {
                    key $1
                    openssl req -new -key $1.key -subj "/CN=$2" |
                        openssl x509 -req -days 30 -signkey $1.key -extfile ca >$1.crt
                }

                """)
            make("root old k3s-server-ca@1")
            make("root other k3s-server-ca@1")
            use("cat old.crt")
            let hash = run(["/usr/bin/sha256sum", tls + "/server-ca.crt"]).output.prefix(64)
            write(
                scratch.path + "/cluster/record",
                """
                version=1
                phase=server
                generation=1
                authority=\(hash)
                node=\(String(repeating: "1", count: 64))
                name=n1-111111
                address=10.1.0.1
                member=0
                endpoints=10.1.0.1

                """)
        }

        func make(_ words: String) {
            write(scratch.path + "/step", ". \(scratch.path)/make\n\(words)\n")
            let made = run(["/bin/bash", scratch.path + "/step"])
            #expect(made.status == 0, "\(made.output)")
        }

        /// Records the rotated CA, as the daemon does while K3s serves with it.
        func rememberNewRoot() {
            make("openssl x509 -in new.crt -outform DER | sha256sum >hash; cp new.key first.key")
            make("cp new.crt first.crt")
            let hash = run(["/bin/cat", scratch.path + "/hash"]).output.prefix(64)
            let record = run(["/bin/cat", scratch.path + "/cluster/record"]).output
            write(scratch.path + "/cluster/record", record + "renewed=\(hash)\n")
        }

        /// Writes a command's output to the server's CA file.
        func use(_ words: String) { make("(\(words)) >\(tls)/server-ca.crt") }

        /// Rotates the CA. `signer` cross-signs the new root, and its certificate comes last in the
        /// file.
        func renew(signedBy signer: String) {
            make("root new k3s-server-root@2; key leaf; sign leaf k3s-server-ca@2 new >leaf.crt")
            use("cat leaf.crt new.crt; sign new k3s-server-root@2 \(signer); cat \(signer).crt")
        }

        var mayStart: Bool {
            let k3s = K3sSettings(
                dataDirectory: scratch.path + "/k3s", configDirectory: scratch.path + "/etc",
                interface: "")
            let verdict = UnitGate.verdict(
                directory: scratch.path + "/cluster", k3s: k3s, role: .server)
            return if case .allowed = verdict { true } else { false }
        }
    }

    @Test("A server starts with a CA that was rotated from the certified CA")
    func acceptsRotatedCA() {
        let machine = Machine()
        #expect(machine.mayStart)
        machine.renew(signedBy: "old")
        #expect(machine.mayStart)
        // The next rotation drops the certified CA from the file.
        machine.rememberNewRoot()
        machine.renew(signedBy: "first")
        #expect(machine.mayStart)
    }

    /// An attacker can append the old certificate to a new one.
    @Test("A CA file that only includes the certified CA without chaining to it is rejected")
    func rejectsUnchainedCA() {
        let machine = Machine()
        machine.renew(signedBy: "other")
        #expect(!machine.mayStart)
        machine.use("cat leaf.crt new.crt old.crt")
        #expect(!machine.mayStart)
        machine.use("cat other.crt old.crt")
        #expect(!machine.mayStart)
        machine.use("cat other.crt")
        #expect(!machine.mayStart)
    }

    /// Each certificate is the issuer of all the others, and none is a root: 14^16 chains.
    @Test("A CA file with certificates that sign each other is rejected")
    func rejectsCyclicCAChain() {
        let machine = Machine()
        machine.make("root ring ring")
        machine.use("sed -i s/=hash/=00:01/ ca; for n in $(seq 16); do sign ring ring ring; done")
        #expect(!machine.mayStart)
    }

    @Test("A CA that chains to the certified CA through a leaf certificate is rejected")
    func rejectsCAChainedThroughLeaf() {
        let machine = Machine()
        machine.make("key serving; printf 'basicConstraints=critical,CA:false\\n' >leaf-ca")
        machine.make(
            "openssl req -new -key serving.key -subj /CN=k3s | openssl x509 -req -days 30 "
                + "-CA old.crt -CAkey old.key -set_serial 9 -extfile leaf-ca >serving.crt")
        machine.make("key rogue; sign rogue k3s-server-ca@2 serving >rogue.crt")
        machine.use("cat rogue.crt serving.crt old.crt")
        #expect(!machine.mayStart)
    }
}
