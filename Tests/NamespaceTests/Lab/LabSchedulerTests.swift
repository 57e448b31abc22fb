import Testing

@Suite("Lab scheduler")
struct LabSchedulerTests {
    private let scheduler = LabScheduler(cores: 2, maximumExtra: 12)
    private let large: LabLoad = .cluster(machines: 5)

    @Test("Two large clusters run in sequence while a small lab runs alongside")
    func baseBudget() async {
        await request([.usual, large, large])
        #expect(await used == [1, 5])
        #expect(await scheduler.waitingCount == 1)
        await scheduler.end(large, in: "")
        #expect(await used == [1, 5])
        await scheduler.end(large, in: "")
        await scheduler.end(.usual, in: "")
        #expect(await used == [0, 0])
    }

    @Test("A second large cluster starts once the small labs are done")
    func budgetOfSmallLabs() async {
        await request([.usual, large, large])
        await scheduler.end(.usual, in: "")
        #expect(await used == [0, 10])
    }

    @Test("Budgets grow up to a limit while CPU time is free, and shrink when it is not")
    func adaptiveBudget() async {
        await request(Array(repeating: .usual, count: 8) + Array(repeating: large, count: 5))
        await pass(seconds: 30, usage: 0.9)
        #expect(await used == [3, 5])
        await pass(seconds: 6, usage: 0.3)
        #expect(await used == [3, 10])
        await pass(seconds: 30, usage: 0.3)
        #expect(await used == [6, 15])
        await pass(seconds: 6, usage: 0.9)
        await scheduler.end(.usual, in: "")
        await scheduler.end(large, in: "")
        #expect(await used == [5, 10])
    }

    @Test("A busy lab runs without other small labs, however much CPU time is free")
    func exclusiveLab() async {
        await pass(seconds: 30, usage: 0)
        await request([.usual, .busy, .usual])
        #expect(await used == [1, 0])
        await scheduler.end(.usual, in: "")
        await request([large, large])
        await pass(seconds: 30, usage: 0)
        #expect(await used == [3, 5])
    }

    @Test("A lab that only waits is not queued, and its end frees no capacity")
    func waitingLab() async {
        await request([.busy, .usual])
        await scheduler.begin(.waiting, in: "")
        await scheduler.end(.waiting, in: "")
        #expect(await used == [3, 0])
        #expect(await scheduler.waitingCount == 1)
    }

    @Test("The next lab of a started suite goes first, and then the heaviest")
    func order() async {
        await request([.usual, .cluster(machines: 6), .cluster(machines: 3), large])
        await scheduler.end(.cluster(machines: 6), in: "started")
        #expect(await used == [1, 5])
        await request([.cluster(machines: 1)], in: "started")
        #expect(await used == [1, 6])
    }

    @Test("Idle and niced CPU time counts as free, and unknown time as used")
    func cpuUsage() {
        let earlier = CPUTimes(stat: "cpu  100 100 100 100 100 0 0 0 0 0\ncpu0 1 2 3 4")
        let later = CPUTimes(stat: "cpu  110 150 105 125 105 0 0 5 7 0\ncpu0 1 2 3 4")
        #expect(later.usage(since: earlier) == 0.25)
        #expect(CPUTimes(stat: "").usage(since: CPUTimes(stat: "")) == 1)
    }

    /// The running weight of small labs and of clusters.
    private var used: [Int] {
        get async { await [scheduler.used(.mesh), scheduler.used(.cluster)] }
    }

    /// Requests the labs in order, and returns when each is running or queued.
    private func request(_ loads: [LabLoad], in suite: String = "") async {
        for load in loads {
            let before: [Int] = await used + [scheduler.waitingCount]
            Task { await scheduler.begin(load, in: suite) }
            while await used + [scheduler.waitingCount] == before { await Task.yield() }
        }
    }

    private func pass(seconds: Int, usage: Double) async {
        for _ in 0..<seconds { await scheduler.adjust(toCPUUsage: usage) }
    }
}
