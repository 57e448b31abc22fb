import ClusterPlan
import Cryptography
import MeshBase
import NetAddress

extension EtcdHost {
    func found(_ identity: HostIdentity, generation: UInt32, deadline: BootInstant)
        throws(HostFailure)
    {
        let cluster = try prepareFounding(identity, generation: generation)
        guard bootTime < deadline else { throw HostFailure("the deadline has passed") }
        if !service.isRunning {
            try hooks.before(.server, isFounder: true)
            try startService(deadline: deadline)
        }
        try waitForHealth(at: identity.ipv4, until: deadline)
        isExpectedToRun = true
        report(.founded(cluster))
    }

    /// Creates the CA, certificate, configuration and record, or reuses those of an earlier
    /// attempt.
    private func prepareFounding(_ identity: HostIdentity, generation: UInt32)
        throws(HostFailure) -> ClusterIdentity
    {
        let key = try hostKey()
        if fileExists(paths.record) {
            let record = try loadRecord()
            guard record.phase == .founding, record.cluster.generation == generation,
                record.address == identity.ipv4, record.node == identity.node
            else { throw HostFailure("this machine has data from another datastore") }
            return record.cluster
        }
        guard !fileExists(paths.writeAheadLog) else {
            throw HostFailure("\(paths.data) contains data, but its cluster record is missing")
        }
        let authority = try CertificateAuthority(
            name: "\(settings.clusterToken) cluster g\(generation)")
        let certificate = try authority.issue(for: identity, ownKey: key)
        let record = HostRecord(
            phase: .founding,
            cluster: ClusterIdentity(generation: generation, caHash: sha256(authority.der)),
            identity: identity, endpoints: [identity.ipv4])
        try storeCA(authority)
        try writeFile(paths.certificate, Array(certificatePEM(certificate).utf8))
        try writeConfiguration(record)
        try store(record)
        return record.cluster
    }

    func storeCA(_ authority: CertificateAuthority) throws(HostFailure) {
        var key = try authority.rawKey
        defer { zeroize(&key) }
        try writeFile(paths.caCertificate, Array(certificatePEM(authority.der).utf8))
        try writeFile(paths.caKey, key)
    }

    func settleFounder(_ record: HostRecord) throws(HostFailure) {
        try writeConfiguration(record)
        try store(record)
    }
}
