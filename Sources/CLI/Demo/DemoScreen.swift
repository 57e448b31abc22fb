import Glibc
import LinuxIO
import MeshBase
import ProcessSupport

/// One step of the demo.
struct DemoStep: Codable, Hashable, Sendable {
    enum Outcome: String, Codable, Hashable, Sendable {
        case waiting
        case running
        case held
        case failed
        case skipped
    }

    var name: String
    var outcome = Outcome.waiting
    /// The observed result, or the reason for the failure.
    var detail = ""
    /// Seconds from the start of the last node until the step passed; absent for steps before the
    /// nodes start.
    var sinceStart: Double?
}

/// Shows the steps as they go: redrawn in place on a terminal. Elsewhere, prints one line per
/// result, preceded by the progress of a step that has to wait.
struct DemoScreen {
    private(set) var steps: [DemoStep]
    /// One line per node, redrawn with the steps.
    private var nodeLines: [String] = []
    private var drawnLines = 0
    private let isTerminal: Bool
    private let isSilent: Bool
    private var spinner = 0

    init(_ names: [String], silent: Bool) {
        steps = names.map { DemoStep(name: $0) }
        isSilent = silent
        isTerminal = !silent && isatty(STDOUT_FILENO) == 1
    }

    mutating func begin(_ index: Int) {
        steps[index].outcome = .running
        redraw()
    }

    mutating func end(
        _ index: Int, _ outcome: DemoStep.Outcome, _ detail: String, sinceStart: Double?
    ) {
        steps[index].outcome = outcome
        steps[index].detail = detail
        steps[index].sinceStart = sinceStart
        if !isTerminal, !isSilent { writeLine(line(steps[index])) }
        redraw()
    }

    /// Updates the status of a running step.
    mutating func progress(_ index: Int, _ detail: String, nodes: [String]) {
        let previous = steps[index].detail
        steps[index].detail = detail
        nodeLines = nodes
        spinner += 1
        if isTerminal {
            redraw()
        } else if detail != previous, !isSilent {
            if previous.isEmpty { writeLine("...     \(steps[index].name)") }
            writeLine("          \(detail)")
        }
    }

    private mutating func redraw() {
        guard isTerminal else { return }
        let lines =
            [""] + nodeLines.map { "  \($0)" } + (nodeLines.isEmpty ? [] : [""])
            + steps.map(line)
        // Move the cursor to the start of the previous output, and clear everything below.
        let home = drawnLines > 0 ? "\u{1B}[\(drawnLines)A\r\u{1B}[J" : ""
        let width = terminalWidth()
        // A wrapped line would break the next redraw, but the results must be complete in the end.
        let isFinal = steps.allSatisfy { $0.outcome != .waiting && $0.outcome != .running }
        let shown = isFinal ? lines : lines.map { String($0.prefix(width)) }
        writeLine(home + shown.joined(separator: "\n"))
        drawnLines = lines.count
    }

    private func line(_ step: DemoStep) -> String {
        let mark =
            switch step.outcome {
            case .waiting: "        "
            case .running: "  " + ["|", "/", "-", "\\"][spinner % 4] + "     "
            case .held: "  ok    "
            case .failed: "FAILED  "
            case .skipped: "skipped "
            }
        let time = step.sinceStart.map { " [\(rounded($0, 2)) s]" } ?? ""
        return mark + step.name + time + (step.detail.isEmpty ? "" : ": \(step.detail)")
    }
}

private func terminalWidth() -> Int {
    var size = winsize()
    guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 20 else { return 100 }
    return Int(size.ws_col) - 1
}
