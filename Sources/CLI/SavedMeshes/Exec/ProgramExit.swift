import Glibc

/// How a program has ended.
package enum ProgramExit: Hashable, Sendable {
    case status(Int32)
    case signal(Int32)

    /// Decodes the result of waitpid(2).
    package init(waitStatus: Int32) {
        let number = waitStatus & 0x7F
        self = number == 0 ? .status(waitStatus >> 8 & 0xFF) : .signal(number)
    }

    /// Ends this process the same way. A shell leaves a loop only if its child has died of SIGINT.
    package func reproduce() -> Never {
        switch self {
        case .status(let status): exit(status)
        case .signal(let number):
            // Unlike 0, a limit of 1 also stops a dump to a pipe.
            var limit = rlimit(rlim_cur: 1, rlim_max: 1)
            setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &limit)
            Glibc.signal(number, SIG_DFL)
            var blocked = sigset_t()
            pthread_sigmask(SIG_SETMASK, &blocked, nil)
            raise(number)
            // A container's first process survives its own signals.
            exit(128 + number)
        }
    }
}
