import Prerequisites
import Simulator
import Testing

@Suite("Disk images, damaged data and commands at a bad time", .needsReleaseBuild)
struct DiskImageTests {
    private func cluster(_ events: DeploymentEvent...) -> Deployment {
        Deployment(
            seed: 11, token: .counted, machines: (0..<4).map { Deployment.Machine($0) },
            events: events)
    }

    @Test(
        "No acknowledged write is lost, whichever servers return from images",
        arguments: [1, 2, 4, 33, 3, 7])
    func images(choices: Int) {
        expectPasses(cluster(.init(.diskImages, 0, choices)), through: .events)
    }

    @Test("A founder's old image joins the server that it has moved to, which has all its writes")
    func imageOfMovedServer() {
        expectPasses(
            Deployment(
                seed: 11, token: .manualInit, machines: (0..<2).map { Deployment.Machine($0) },
                events: [.init(.clusterMove, 0), .init(.diskImages, 0, 34)]), through: .events)
    }

    @Test("A damaged server stops and rejoins, and no command takes an intact one meanwhile")
    func damage() { expectPasses(cluster(.init(.damagedData, 0)), through: .events) }

    @Test("`forget` notices that the quorum has just failed")
    func outage() { expectPasses(cluster(.init(.forgetInOutage, 0)), through: .events) }
}
