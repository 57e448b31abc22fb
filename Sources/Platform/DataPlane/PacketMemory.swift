import Glibc

/// Memory for the packet loops. It is allocated at startup, never while forwarding.
enum PacketMemory {
    /// Allocates zeroed, prefaulted memory, because a page fault costs microseconds.
    static func prefaulted(_ count: Int) -> UnsafeMutableRawPointer {
        let memory = UnsafeMutableRawPointer.allocate(byteCount: count, alignment: 64)
        memset(memory, 0, count)
        return memory
    }

    static func prefaulted<Element: BitwiseCopyable>(
        _ count: Int, of element: Element
    ) -> UnsafeMutablePointer<Element> {
        let memory = UnsafeMutablePointer<Element>.allocate(capacity: count)
        memory.initialize(repeating: element, count: count)
        return memory
    }
}
