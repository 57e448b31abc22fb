import CProcess
import Glibc
import Testing

/// A command is finished when it exits, even if its descendants keep its output pipes open.
@Suite("Command exit") struct CommandEndTests {
    struct Outcome {
        var result = cprocess_result()
        var output = ""
    }

    /// Runs a shell command, with a default timeout of 20 s.
    private func run(_ script: String, limit: Int32 = 20_000) -> Outcome {
        let words = ["/bin/sh", "-c", script]
        var arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) }
        arguments.append(nil)
        defer { for argument in arguments { free(argument) } }
        var environment: [UnsafeMutablePointer<CChar>?] = [nil]
        var outcome = Outcome()
        var output = [CChar](repeating: 0, count: 1 << 20)
        var errors = [CChar](repeating: 0, count: 1 << 10)
        cprocess_run(
            arguments, &environment, limit, -1, &output, output.count, &errors, errors.count,
            &outcome.result)
        outcome.output = String(
            decoding: output.prefix(Int(outcome.result.out_count)).map { UInt8(bitPattern: $0) },
            as: UTF8.self)
        return outcome
    }

    @Test(
        "An exit is reported while an idle or writing grandchild holds the output open",
        arguments: [
            "sleep 30", "while sleep 0.05; do echo more || exit; done",
        ])
    func grandchild(_ rest: String) {
        let outcome = run("(\(rest)) & echo $!; exit 3")
        #expect(outcome.result.status == 3)
        #expect(outcome.result.timed_out == 0)
        let process = outcome.output.split(separator: "\n").first.flatMap { pid_t($0) }
        #expect(process != nil, "\(outcome.output)")
        if let process { kill(process, SIGKILL) }
    }

    @Test("A command's long output is captured completely")
    func longOutput() {
        let outcome = run("head -c 900000 /dev/zero | tr '\\0' x; echo end")
        #expect(outcome.result.out_count == 900_004)
        #expect(outcome.output.hasSuffix("xend\n"))
    }

    @Test("A command that closed its outputs is still killed on timeout")
    func closedOutputs() {
        let outcome = run("exec >&- 2>&-; exec sleep 30", limit: 300)
        #expect(outcome.result.timed_out == 1)
        #expect(outcome.result.status == 128 + SIGKILL)
    }
}
