import MeshBase
import Runtime
import Testing

@Suite("Hardware identifiers as evidence")
struct HardwareSecretTests {
    private let uuid: String = "564D8A1F-93C2-47B0-A6E5-1D7F20C94B38\n"

    private func secret(
        uuid: String? = nil, serial: String? = nil, isUUIDPublic: Bool = false
    ) -> Bytes32? {
        HardwareSecret.derive(
            uuid: uuid, serials: serial.map { [$0] } ?? [],
            macAddresses: ["00:00:00:00:00:00\n", "b8:27:eb:4f:91:c3\n"],
            isUUIDPublic: isUUIDPublic)
    }

    @Test("Each identifier changes the secret")
    func distinctSecrets() {
        let secrets = [
            secret(uuid: uuid), secret(serial: "6b1f3c84a7d2e965\0"),
            secret(uuid: uuid, serial: "PF2X9K4M"), secret(uuid: uuid, serial: "PF2X9K5M"),
        ]
        #expect(Set(secrets.compactMap(\.self)).count == 4)
    }

    @Test(
        "A placeholder, or a serial number that the MAC address reveals, is no evidence",
        arguments: [
            "", "To Be Filled By O.E.M.", "Default string", "Type2 - Board Serial Number",
            "0123456789", "03000200-0400-0500-0006-000700080009",
            "00000000-0000-0000-0000-000000000000", "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF",
            "00000000d24f91c3",
        ])
    func worthless(identifier: String) {
        #expect(secret(uuid: identifier, serial: identifier) == nil)
    }

    @Test(
        "A serial number that a member could guess is no evidence",
        arguments: ["10000000a7d2e965", "PF2X9K4M"])
    func guessable(serial: String) {
        #expect(secret(serial: serial) == nil)
        #expect(secret(uuid: uuid, serial: serial, isUUIDPublic: true) == nil)
    }

    @Test("A UUID that Kubernetes publishes is evidence only with an independent serial number")
    func publishedUUID() {
        let repeated = "VMware-1f 8a 4d 56 c2 93 b0 47-a6 e5 1d 7f 20 c9 4b 38"
        #expect(secret(uuid: uuid, isUUIDPublic: true) == nil)
        #expect(secret(uuid: uuid, serial: repeated, isUUIDPublic: true) == nil)
        #expect(secret(uuid: uuid, serial: "L1HF2X9K4M7QZ", isUUIDPublic: true) != nil)
    }
}
