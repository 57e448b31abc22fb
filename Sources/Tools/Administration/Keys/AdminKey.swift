import Consensus
import Cryptography
import LinuxIO
import MeshBase
import Operations
import ProcessSupport

/// A mesh's admin key. It signs requests locally and is never transmitted.
package struct AdminKey {
    package let signingKey: SigningKey
    package let meshID: [UInt8]

    package init(_ signingKey: SigningKey, meshID: [UInt8]) {
        self.signingKey = signingKey
        self.meshID = meshID
    }

    /// Generates a key.
    init(newIn meshID: [UInt8]) {
        self.init(SigningKey(seed: SecretBytes(SystemRandom.bytes32())), meshID: meshID)
    }

    /// The public key.
    package var id: NodeID { signingKey.publicKey }

    /// Signs the decision to keep the cluster of `name` after a split brain.
    package func keep(founder name: String, among trust: TrustModel, cluster: ClusterStatusModel)
        throws
        -> SplitBrainChoice
    {
        let (policyHash, generation) = try policy(of: cluster, fix: "there is no cluster to keep")
        return SplitBrainChoice(
            generation: generation,
            founder: try nodeID(trust.member(name, "FOUNDER").id, "FOUNDER"), meshID: meshID,
            policyHash: policyHash
        ) { signingKey.sign($0).bytes }
    }

    /// Signs the request to discard the cluster.
    ///
    /// - Parameter leases: the generation of the lease voters, which can be ahead.
    package func reset(_ status: ClusterStatusModel, evenIfReady: Bool, after leases: UInt32 = 0)
        throws(CommandFailure)
        -> FoundingReset
    {
        let (policyHash, generation) = try policy(of: status, fix: "there is nothing to reset")
        try status.requireConsentToReset(evenIfReady)
        return FoundingReset(
            generation: max(generation, leases) + 1, meshID: meshID, policyHash: policyHash
        ) {
            signingKey.sign($0).bytes
        }
    }

    /// - Parameter fix: the advice for a mesh without a bootstrap policy.
    private func policy(of status: ClusterStatusModel, fix: String) throws(CommandFailure) -> (
        hash: Bytes32, generation: UInt32
    ) {
        try require(meshID: status.meshID)
        guard let digits = status.policyHash, let hash = Bytes32(hex: digits),
            let generation = status.cluster.generation
        else { throw .refused("this mesh has no bootstrap policy", fix: fix) }
        return (hash, UInt32(generation))
    }
}

extension ClusterStatusModel {
    package func requireConsentToReset(_ evenIfReady: Bool) throws(CommandFailure) {
        guard !evenIfReady, certificates.contains(where: { $0.value.hasPrefix("ready") }) else {
            return
        }
        throw .refused(
            "the cluster is ready, and a reset would stop it on every machine",
            fix: "pass --even-if-ready to reset it anyway")
    }
}
