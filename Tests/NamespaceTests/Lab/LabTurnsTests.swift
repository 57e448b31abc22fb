import Testing

@Suite("Lab scheduler")
struct LabTurnsTests {
    @Test("Two large clusters run in sequence while a small lab runs alongside")
    func turns() async {
        let turns = LabScheduler(cores: 2)
        await turns.begin(.cluster(machines: 5))
        let second = Task {
            await turns.begin(.cluster(machines: 5))
            return await turns.isFree(.cluster)
        }
        while await turns.waitingCount == 0 { await Task.yield() }
        await turns.begin(.usual)
        #expect(await turns.waitingCount == 1)
        await turns.end(.cluster(machines: 5))
        #expect(await second.value == false)
        await turns.end(.cluster(machines: 5))
        await turns.end(.usual)
        #expect(await turns.isFree(.cluster))
        #expect(await turns.isFree(.mesh))
    }

    @Test("A second large cluster starts once the small labs are done")
    func roomOfSmallLabs() async {
        let turns = LabScheduler(cores: 2)
        await turns.begin(.usual)
        await turns.begin(.cluster(machines: 5))
        Task { await turns.begin(.cluster(machines: 5)) }
        while await turns.waitingCount == 0 { await Task.yield() }
        await turns.end(.usual)
        #expect(await turns.waitingCount == 0)
    }
}
