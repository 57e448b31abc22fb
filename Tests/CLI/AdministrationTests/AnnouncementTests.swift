import AdminLog
import Administration
import Testing

@Test(
    "A plan precedes the progress only if no question has shown it", arguments: [false, true])
func announcesPlanOnce(isAssumed: Bool) {
    var shown: [String] = []
    let prompt = Prompt(isAssumed: isAssumed, show: { shown.append($0) }, read: { nil })
    let outcome = AdminOutcome(risks: [AdminRisk(.none, "one server", fix: "add two")])
    prompt.announce(outcome)
    #expect(
        shown.count { $0.hasPrefix("Plan:") && $0.contains("one server") } == (isAssumed ? 1 : 0))
    // A dry run has no progress, so its result has the plan.
    #expect(outcome.textAfterProgress == outcome.text)
}
