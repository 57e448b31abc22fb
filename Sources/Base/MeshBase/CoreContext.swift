/// Gives a protocol core the time, a random generator and a list of actions for one input.
///
/// `Time` is `BootInstant`, or `Now` for a core that also needs the wall clock.
package struct CoreContext<Time, Action> {
    /// Constant while the input is handled.
    package let now: Time
    package var random: SeededGenerator
    /// The caller performs these in order.
    package var actions: [Action]

    /// Queues an action for the caller.
    package mutating func act(_ action: Action) { actions.append(action) }

    /// Runs `body` with a separate list, for actions that this core examines or translates.
    @discardableResult
    package mutating func run<Inner, Output, Failure>(
        into inner: inout [Inner],
        _ body: (inout CoreContext<Time, Inner>) throws(Failure) -> Output
    ) throws(Failure) -> Output {
        try withCoreContext(at: now, random: &random, into: &inner, body)
    }

    /// Runs `body` with a separate list, and returns that list.
    package mutating func run<Inner>(_ body: (inout CoreContext<Time, Inner>) -> Void) -> [Inner] {
        var inner: [Inner] = []
        run(into: &inner, body)
        return inner
    }
}

/// Passes one input to a core: `body` draws from `random`, and appends to `actions`.
///
/// The generator is moved into the context and back, because a copy would repeat its output.
@discardableResult
package func withCoreContext<Time, Action, Output, Failure>(
    at now: Time, random: inout SeededGenerator, into actions: inout [Action],
    _ body: (inout CoreContext<Time, Action>) throws(Failure) -> Output
) throws(Failure) -> Output {
    var context = CoreContext(now: now, random: consume random, actions: consume actions)
    defer {
        random = context.random
        actions = context.actions
    }
    return try body(&context)
}
