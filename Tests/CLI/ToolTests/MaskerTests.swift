import SupportReport
import Testing

@Suite("Masking addresses and names in a report")
struct MaskerTests {
    @Test(
        "The same value gets the same label, and a subnet stays recognizable",
        arguments: [
            (
                "10.1.7.0/24 via 10.1.7.9 src 10.2.0.1, not 10.1.7.9.",
                "<private4:1.0>/24 via <private4:1.1> src <private4:2.1>, not <private4:1.1>."
            ),
            (
                "at 203.0.113.5:4000 and [2001:db8::5]:4000 or 2001:DB8:0::5: down",
                "at <public4:1.1>:4000 and [<public6:1.1>]:4000 or <public6:1.1>: down"
            ),
            ("member db (0a1b2c3d) at 2001:db::1", "member <name1> (0a1b2c3d) at <public6:1.1>"),
            ("fe80::1%eth0 ether 02:42:ac:11:00:02", "<link6:1.1>%eth0 ether <mac1>"),
            ("::ffff:192.168.1.4 to:192.168.1.4:80", "<private4:1.1> to:<private4:1.1>:80"),
            ("Web-1 is web-1-1a2b3c, not web-12", "<name1> is <name1>-1a2b3c, not web-12"),
            ("web-1.acme.internal vpn.acme.com.", "<name1>.<name2>.internal <name3>.<name2>.com."),
            (
                "member db (0a1b2c3d) is dead; start db",
                "member <name1> (0a1b2c3d) is dead; start <name1>"
            ),
        ])
    func labels(text: String, expected: String) {
        var masker = Masker(names: ["web-1"])
        #expect(masker.mask(text) == expected)
    }

    @Test("A crash's location survives redaction and masking, and the text around it does not")
    func crashLocationIsKept() {
        let key = String(repeating: "5c1e", count: 10)
        let location = "SIGILL in thread evpn-control, build ID \(key), backtrace +0x9f31c4"
        var masker = Masker(names: ["build", "thread"])
        #expect(
            masker.mask(Redactor().redact("build: \(location) \(key)"))
                == "<name1>: \(location) \(Redactor.mark)")
    }

    @Test("Values that identify nothing are kept")
    func keptValues() {
        let text = "127.0.0.1:53 0.0.0.0/0 ::/0 ::1 ff02::fb 12:30:45.100Z v1.32.4 config.yaml mesh"
        var masker = Masker(names: ["mesh"])
        #expect(masker.mask(text) == text)
    }
}
