import ClusterHost
import FoundationEssentials
import Glibc
import MeshBase
import Testing

/// A leased job distinguishes its own exit from a lost lease, whatever the signal.
@Suite("Leased jobs")
struct LeasedJobTests {
    private func job(_ script: String, for seconds: Int) throws -> LeasedJob {
        try LeasedJob(
            ["sh", "-c", script], environment: ["PATH=/usr/bin:/bin"],
            deadline: bootTime() + .seconds(seconds))
    }

    private func end(of job: LeasedJob) -> LeasedJob.End? {
        var end: LeasedJob.End?
        _ = eventually {
            end = job.hasEnded()
            return end != nil
        }
        return end
    }

    @Test(
        "A job that exits or signals itself is not reported as lost",
        arguments: [
            ("exit 7", Int32(7)), ("kill -KILL $$", 128 + SIGKILL),
            ("kill -TERM $$", 128 + SIGTERM),
            ("kill -SEGV $$", 128 + SIGSEGV), ("exit 143", 143),
        ])
    func exitedJobIsNotLost(script: String, code: Int32) throws {
        let job = try job(script, for: 600)
        #expect(end(of: job) == .ended(code))
        #expect(job.hasEnded() == .ended(code))
    }

    @Test("A job that is terminated or killed on request is not reported as lost")
    func terminatedJobIsNotLost() throws {
        let gentle = try job("sleep 600", for: 600)
        gentle.terminate()
        #expect(end(of: gentle) == .ended(128 + SIGTERM))
        let hard = try job("trap '' TERM; sleep 600; sleep 600", for: 600)
        hard.kill()
        #expect(end(of: hard) == .ended(128 + SIGKILL))
    }

    /// The last renewals may arrive after the watchdog has stopped reading.
    @Test("A job that exits while its lease is being renewed is not reported as lost")
    func jobExitingDuringRenewalIsNotLost() throws {
        let directory = ScratchDirectory()
        let file = directory.path + "/ids"
        let script = "kill -STOP $PPID; echo $PPID $$ > \(file)+; mv \(file)+ \(file); exit 7"
        let job = try job(script, for: 600)
        var ids: [pid_t] = []
        try #require(
            eventually {
                ids =
                    (try? String(contentsOfFile: file, encoding: .utf8))?
                    .split { " \n".contains($0) }.compactMap { pid_t($0) } ?? []
                return ids.count == 2 && !isAlive(ids[1])
            })
        for _ in 0..<20 { job.extend(to: bootTime() + .seconds(600)) }
        #expect(kill(ids[0], SIGCONT) == 0)
        #expect(end(of: job) == .ended(7))
    }

    enum Ending: CaseIterable { case expiry, exit, request, killedWatchdog, killedGuard }

    @Test("No descendant outlives a job, whatever its group or session", arguments: Ending.allCases)
    func descendantsEnd(ending: Ending) throws {
        let directory = ScratchDirectory()
        let file = directory.path + "/ids"
        let worker = "sh -c 'trap \"\" TERM; echo $$ >> \(file); exec sleep 600'"
        let script = """
            echo $PPID $(cut -d ' ' -f 4 /proc/$PPID/stat) > \(file)
            timeout 1h \(worker) &
            setsid \(worker) &
            (setsid \(worker) &)
            until [ -e \(file).done ]; do sleep 0.05; done
            """
        let job = try job(script, for: 600)
        var ids: [pid_t] = []
        try #require(
            eventually {
                ids =
                    (try? String(contentsOfFile: file, encoding: .utf8))?
                    .split { " \n".contains($0) }.compactMap { pid_t($0) } ?? []
                return ids.count == 5
            })
        switch ending {
        case .expiry: job.extend(to: bootTime() + .seconds(1))
        case .exit: try "".write(toFile: file + ".done", atomically: false, encoding: .utf8)
        case .request: job.terminate()
        case .killedWatchdog: kill(ids[0], SIGKILL)
        case .killedGuard: kill(ids[1], SIGKILL)
        }
        #expect((end(of: job) == .lost) == ![.exit, .request].contains(ending))
        let survivors = ids.dropFirst(2).filter(isAlive)
        for survivor in survivors { kill(survivor, SIGKILL) }
        #expect(survivors.isEmpty)
    }

    /// The job dies from SIGTERM, handles it, or ignores it and is killed.
    @Test(
        "A job whose lease expires is reported as lost",
        arguments: [
            "sleep 600", "trap 'exit 0' TERM; while :; do sleep 0.1; done",
            "trap '' TERM; sleep 600; sleep 600",
        ])
    func jobWithExpiredLeaseIsLost(script: String) throws {
        let job = try job(script, for: 3)
        #expect(end(of: job) == .lost)
    }
}
