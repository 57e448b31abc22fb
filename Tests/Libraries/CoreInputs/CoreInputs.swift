import MeshBase

/// A clock reading for an input whose time does not matter.
package protocol TestTime {
    static func at(_ boot: BootInstant) -> Self
}

extension BootInstant: TestTime {
    package static func at(_ boot: BootInstant) -> BootInstant { boot }
}

extension Now: TestTime {
    package static func at(_ boot: BootInstant) -> Now {
        Now(boot: boot, wall: WallTime(seconds: 0))
    }
}

/// Passes an input that draws no random numbers to a core.
@discardableResult
package func withCoreContext<Time, Action, Output, Failure>(
    at now: Time, into actions: inout [Action],
    _ body: (inout CoreContext<Time, Action>) throws(Failure) -> Output
) throws(Failure) -> Output {
    var random = SeededGenerator(seed: 0)
    return try withCoreContext(at: now, random: &random, into: &actions, body)
}

/// Passes an input that reads no clock and draws no random numbers to a core.
@discardableResult
package func withCoreContext<Time: TestTime, Action, Output, Failure>(
    into actions: inout [Action],
    _ body: (inout CoreContext<Time, Action>) throws(Failure) -> Output
) throws(Failure) -> Output {
    try withCoreContext(at: .at(.zero), into: &actions, body)
}

/// Passes an input that does not read the wall clock to a core that has one.
@_disfavoredOverload
@discardableResult
package func withCoreContext<Action, Output>(
    at boot: BootInstant, random: inout SeededGenerator, into actions: inout [Action],
    _ body: (inout CoreContext<Now, Action>) -> Output
) -> Output {
    withCoreContext(at: Now.at(boot), random: &random, into: &actions, body)
}
