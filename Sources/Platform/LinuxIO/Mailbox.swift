import Synchronization

/// Passes commands from any thread to an ``EventLoop``.
package final class Mailbox<Commands: Sendable>: Sendable {
    struct Contents {
        var commands: Commands
        var isStopping = false
        var waiters: [CheckedContinuation<Void, Never>] = []
    }

    let bell: Doorbell
    private let empty: Commands
    private let contents: Mutex<Contents>

    /// - Parameter empty: The value that holds no commands.
    package init(empty: Commands) throws(SystemCallError) {
        bell = try Doorbell()
        self.empty = empty
        contents = Mutex(Contents(commands: empty))
    }

    /// Edits the pending commands and wakes the loop.
    package func post(_ change: (inout Commands) -> Void) {
        contents.withLock { change(&$0.commands) }
        bell.ring()
    }

    /// Makes the loop close its sockets and exit. Pending commands are discarded.
    package func stop() {
        contents.withLock { $0.isStopping = true }
        bell.ring()
    }

    /// Waits until the loop has applied all posted commands, or is stopping.
    package func waitUntilApplied() async {
        await withCheckedContinuation { continuation in
            let isStopping = contents.withLock { contents in
                if !contents.isStopping { contents.waiters.append(continuation) }
                return contents.isStopping
            }
            if isStopping { continuation.resume() } else { bell.ring() }
        }
    }

    func take() -> Contents {
        bell.answer()
        return contents.withLock { contents in
            defer { contents = Contents(commands: empty, isStopping: contents.isStopping) }
            return contents
        }
    }
}
