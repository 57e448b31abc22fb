import AdminLog
import Bootstrap
import Cryptography
import Ledger
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

/// Complete nodes whose admin or owner keys are stolen or replaced.
@Suite("Stolen and replaced keys", .needsReleaseBuild)
struct OwnershipTests {
    @Test("Dismissing a stolen admin key restores the members that it revoked, and raises an alarm")
    func stolenAdminKey() throws {
        let mesh = try AdministeredMesh(seed: 11, machines: 3) { $0.usesLocalDiscovery = false }
        let admin = mesh.newKey()
        try mesh.submit(on: 0) { try $0.appoint(admin.publicKey) }
        let forged = try mesh.submit(on: 0, key: admin) {
            try $0.withdraw([mesh.ids[2]], secret: nil)
        }
        mesh.run(seconds: 40)
        #expect(try mesh.areConnected(0...1))

        try mesh.submit(on: 0) {
            try $0.dismiss(
                admin.publicKey, omitting: Set(forged.map(\.hash)), keeping: [:], secret: nil)
        }
        try mesh.expect(within: 3, "the member returns") {
            try mesh.areConnected(0...2) && mesh.agree(0...2)
        }
        #expect(try mesh.node(1).trustReport.alarms == [.revocationVoided(mesh.ids[2])])
        let logged = "n1: alarm: node \(mesh.ids[2].short) is no longer revoked"
        #expect(mesh.world.trace.contains { $0.contains(logged) })
        #expect(mesh.importEntries(forged, on: 1)?.rejected.values.first == .dismissed)
    }

    @Test("A node that a stolen admin key cut off returns after importing the dismissal")
    func cutOffNode() throws {
        let mesh = try AdministeredMesh(seed: 12, machines: 3)
        let admin = mesh.newKey()
        try mesh.submit(on: 0) { try $0.appoint(admin.publicKey) }
        mesh.run(seconds: 1)
        try mesh.submit(on: 2, key: admin) { try $0.withdraw(Set(mesh.ids[0...1]), secret: nil) }
        let dismissal = try mesh.submit(on: 0) {
            try $0.dismiss(admin.publicKey, omitting: [], keeping: [:], secret: nil)
        }
        mesh.run(seconds: 30)
        #expect(try mesh.node(2).members.isEmpty)
        mesh.importEntries(dismissal, on: 2)
        try mesh.expect(within: 3, "the node returns") { try mesh.areConnected(0...2) }
    }

    @Test("After a transfer, only the listed delegations and ledger entries of the root key count")
    func stolenOwnerKey() throws {
        let mesh = try AdministeredMesh(seed: 13, machines: 3, spare: 1)
        let (owner, gone) = (mesh.newKey(), mesh.newKey())
        try mesh.withdraw(gone.publicKey, on: 0)
        try mesh.transfer(from: mesh.root, to: owner, on: 0)
        try mesh.expect(within: 1, "the transfer spreads") { try mesh.agree(0...2) }
        // Machine 1 restores its pin, and machine 3 starts from the token.
        for index in [1, 3] { mesh.start(index) }
        #expect(try mesh.node(1).adminLog.pinnedOwners == [mesh.token.root, owner.publicKey])
        try mesh.expect(within: 10, "the token still works") {
            try mesh.areConnected(0...3) && mesh.agree(0...3)
        }
        mesh.run(seconds: 1)
        for index in 0...3 {
            #expect(try mesh.withdraw(mesh.ids[2], on: index) == .policy)
            #expect(try !mesh.greet(index, as: gone))
            #expect(try !mesh.greet(index, issuer: mesh.issuer(mesh.newKey(), signedBy: mesh.root)))
        }
        #expect(try mesh.areConnected(0...3))
        #expect(try mesh.greet(1, issuer: mesh.issuer(mesh.newKey(), signedBy: owner)))
    }

    @Test("A transfer voids a concurrent revocation in the ledger, and raises an alarm")
    func concurrentRevocation() throws {
        let mesh = try AdministeredMesh(seed: 14, machines: 3)
        let owner = mesh.newKey()
        mesh.world.split([1])
        try mesh.withdraw(mesh.ids[2], on: 1)
        try mesh.transfer(from: mesh.root, to: owner, on: 0)
        mesh.world.rejoin()
        try mesh.expect(within: 25, "the machine is a member again") {
            try mesh.areConnected(0...2) && mesh.world.ledgersAgree
        }
        #expect(try mesh.node(1).trustReport.alarms == [.revocationVoided(mesh.ids[2])])

        try mesh.revoke(mesh.ids[2], on: 1, key: owner)
        #expect(try mesh.node(1).trustReport.alarms == [])
    }

    @Test("The `owner` setting overrules a thief's transfer")
    func thiefTransfersFirst() throws {
        let mesh = try AdministeredMesh(seed: 15, machines: 3)
        let (thief, owner) = (mesh.newKey(), mesh.newKey())
        try mesh.transfer(from: mesh.root, to: thief, on: 2)
        try mesh.expect(within: 1, "the thief's transfer spreads") { try mesh.agree(0...2) }
        for index in 0...1 {
            mesh.world.changeSettings(of: index) { $0.owner = owner.publicKey }
            mesh.start(index)
        }
        #expect(try mesh.node(1).trustReport.alarms == [.awaitingOwner(owner.publicKey)])
        try mesh.expect(within: 10, "the nodes reconnect") { try mesh.areConnected(0...2) }
        try mesh.submit(on: 2, key: thief) { try $0.withdraw([mesh.ids[0]], secret: nil) }

        try mesh.transfer(from: nil, to: owner, on: 0)
        try mesh.revoke(mesh.ids[2], on: 0, key: owner)
        try mesh.expect(within: 5, "the new owner revokes") { try mesh.areConnected(0...1) }
        #expect(try mesh.node(1).adminLog.state.owner == owner.publicKey)
        #expect(try mesh.node(1).trustReport.alarms == [])
    }

    @Test("Members that follow different owners both report it, until the advice is followed")
    func ownerConflict() throws {
        let mesh = try AdministeredMesh(seed: 18, machines: 1, spare: 1)
        let owner = mesh.newKey()
        func advice(on index: Int) throws -> String? {
            try mesh.node(index).findings.problems.first { $0.code == "owner-conflict" }?.remedy
                .instructions.first
        }
        func configure(_ index: Int) {
            mesh.world.changeSettings(of: index) { $0.owner = owner.publicKey }
            mesh.start(index)
        }
        configure(0)
        try mesh.transfer(from: nil, to: owner, on: 0)
        mesh.start(1)
        let command = "'owner: \(owner.publicKey)' > /etc/edgevpn/config.d/owner.yaml`"
        try mesh.expect(within: 40, "both report the conflict") {
            try advice(on: 0)?.contains("\(command) on n1") == true
                && advice(on: 1)?.contains("\(command), then restart") == true
        }
        // Any holder of the token can sign such a transfer.
        #expect(try mesh.node(1).adminLog.state.owner == mesh.token.root)

        configure(1)
        try mesh.expect(within: 10, "the logs agree") { try mesh.agree(0...1) }
        mesh.run(seconds: 30)
        #expect(try advice(on: 0) == nil && advice(on: 1) == nil)
    }

    @Test("A previous owner key captures neither a member nor a new node with the `owner` setting")
    func stolenPreviousKey() throws {
        let mesh = try AdministeredMesh(seed: 16, machines: 2, spare: 1)
        let (thief, owner) = (mesh.newKey(), mesh.newKey())
        let rival = try mesh.signer(on: 0, key: thief)
            .takeOwnership(from: mesh.root, keeping: [], appointing: [], secret: nil).entries
        try mesh.transfer(from: mesh.root, to: owner, on: 0)
        mesh.importEntries(rival, on: 0)
        #expect(
            try mesh.node(0).trustReport.alarms
                == [.rivalTransfer(from: mesh.token.root, rival: thief.publicKey)])

        mesh.world.split([2])
        mesh.world.changeSettings(of: 2) { $0.owner = owner.publicKey }
        mesh.start(2)
        mesh.importEntries(rival, on: 2)
        #expect(try mesh.withdraw(mesh.ids[0], on: 2) == .policy)
        mesh.world.rejoin()
        try mesh.expect(within: 30, "the new node joins") {
            try mesh.areConnected(0...2) && mesh.agree(0...2)
        }
        #expect(try mesh.node(2).adminLog.state.owner == owner.publicKey)
    }

    @Test("After a transfer, cluster resets need the new owner key unless the transfer lists them")
    func clusterResets() throws {
        let mesh = try AdministeredMesh(seed: 17, machines: 2, spare: 1) {
            $0.namesFounder = true
            $0.agents = 2
        }
        let policyHash = try #require(mesh.token.policy?.hash)
        func reset(_ generation: UInt32, by key: SigningKey) -> [UInt8] {
            BootstrapReset(
                generation: generation, meshID: mesh.token.meshID, policyHash: policyHash
            ) { key.sign($0).bytes }.encoded
        }
        func execute(_ bytes: [UInt8], on index: Int) throws {
            let order = try BootstrapOrder(decoding: bytes)
            try mesh.world.perform(on: index) { try $0.cluster.execute(.order(order), &$0.context) }
        }
        func generation(_ index: Int) throws -> UInt32 {
            try mesh.node(index).cluster.bootstrapping.view.generation
        }
        let (owner, forged) = (mesh.newKey(), reset(9, by: mesh.newKey()))
        try execute(reset(2, by: mesh.root), on: 0)
        try mesh.world.perform(on: 1) {
            try $0.records.put(bucket: "cluster", key: "reset/9", value: forged, &$0.context)
        }
        mesh.run(seconds: 2)
        let objects = try mesh.node(0).trustReport.ownerObjects
        #expect(objects.contains(sha256(reset(2, by: mesh.root))))
        #expect(!objects.contains(sha256(forged)))
        try mesh.transfer(from: mesh.root, to: owner, on: 0)

        // This node trusts no reset until it has the transfer.
        mesh.world.changeSettings(of: 2) { $0.owner = owner.publicKey }
        mesh.start(2)
        #expect(throws: BootstrapCommandError.self) { try execute(reset(3, by: mesh.root), on: 2) }
        try mesh.expect(within: 10, "the listed reset counts") { try generation(2) == 2 }
        mesh.start(1)
        for index in 0...2 {
            #expect(throws: BootstrapCommandError.self) {
                try execute(reset(3, by: mesh.root), on: index)
            }
        }
        try execute(reset(3, by: owner), on: 1)
        try mesh.expect(within: 10, "the new owner resets") {
            try (0...2).allSatisfy { try generation($0) == 3 }
        }
    }
}
