import DataPlane
import HTTPAPI
import Operations

/// Reports the cipher libraries that the node uses or would use, and their speed.
struct PacketsSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        let ciphers: [PacketCipherModel]?
        if let client {
            ciphers = try? await client.ask(ShowStatus()).packetCiphers
        } else {
            ciphers = try? CipherSelection.make().map(PacketCipherModel.init)
        }
        return (ciphers ?? []).map { cipher in
            DoctorFinding(
                section: "packets", level: .good,
                text: "\(cipher.suite) \(client == nil ? "would use" : "uses") "
                    + "\(cipher.library): \(cipher.sealNs) ns to encrypt 1,420 bytes, "
                    + "\(cipher.openNs) ns to decrypt")
        }
    }
}
