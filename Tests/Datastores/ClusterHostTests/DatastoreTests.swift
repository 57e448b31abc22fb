import ClusterHost
import ClusterModel
import Testing

/// The datastore descriptions that the drivers provide.
@Suite("Datastore registry")
struct DatastoreTests {
    @Test("Every datastore has a unique name and can be selected with --cluster")
    func datastoreNamesAreUnique() {
        #expect(Datastore.choices == "none, etcd, k3s, kubeadm, k0s (experimental) or exec:PATH")
        #expect(Set(Datastore.all.map(\.kind.name)).count == Datastore.all.count)
        #expect(Datastore.of(.none) == nil)
        for datastore in Datastore.all {
            let text = datastore.kind.choice + (datastore.kind.takesPath ? ":/opt/store" : "")
            let chosen = Datastore.all.compactMap { $0.kind.chosen(by: text) }
            #expect(datastore.kind.isRestorable == (datastore.restore != nil))
            #expect(chosen.map(\.name) == [datastore.kind.name])
            #expect(chosen.first.flatMap(Datastore.of)?.kind == datastore.kind)
        }
    }

    @Test("Kubernetes datastores declare their name limits and ports")
    func kubernetesNameLimitsAndPorts() {
        let k3s = Datastore.k3s.kind
        #expect(k3s.isKubernetes && k3s.isRestorable && k3s.nameLimit == 63)
        #expect(
            k3s.ports(of: .server, usesVXLAN: true).words
                == "TCP 2379, 2380, 6443, 10250 and UDP 8472")
        let k0s = Datastore.k0s.kind
        #expect(k0s.isKubernetes && !k0s.isRestorable && k0s.nameLimit == 54)
        #expect(!Datastore.etcd.kind.isKubernetes && !Datastore.program.kind.isKubernetes)
    }
}
