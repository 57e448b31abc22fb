import LinuxIO
import Testing

@Suite("The VM generation")
struct VMGenerationTests {
    @Test("Only the kernel's own announcements count as a change")
    func announcements() {
        func bytes(_ text: String) -> ArraySlice<UInt8> { ArraySlice(text.utf8) }
        let line = "random: crng reseeded due to virtual machine fork\n"
        #expect(VMGenerationWatch.isChange(logRecord: bytes("5,812,90210,-;\(line)")))
        #expect(!VMGenerationWatch.isChange(logRecord: bytes("6,813,90211,-;audit: ;\(line)")))
        #expect(VMGenerationWatch.isChange(uevent: bytes("change@/a\0NEW_VMGENID=1\0SEQNUM=7\0")))
        #expect(!VMGenerationWatch.isChange(uevent: bytes("add@/a\0INTERFACE=NEW_VMGENID=1\0")))
    }
}
