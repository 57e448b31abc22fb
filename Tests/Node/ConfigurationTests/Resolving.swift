import ClusterModel
import Configuration
import MeshBase

func resolve(
    file: String? = nil, environment: [String: String] = [:], flags: [NodeOption: [String]] = [:],
    machine: String = "box"
) throws(ConfigErrors) -> DaemonOptions {
    let sources = ConfigSources(
        files: file.map { [ConfigFile(parsing: $0, path: "/etc/node.yaml")] } ?? [],
        environment: environment, flags: flags)
    return try DaemonOptions.resolve(sources, machineHostname: machine, datastores: datastores)
}

let datastores: [DatastoreKind] = {
    var k3s = DatastoreKind("k3s")
    k3s.options = ["k3s-binary", "k3s-data-dir", "k3s-config-dir", "init"]
    var k0s = DatastoreKind("k0s")
    k0s.options = ["k3s-binary", "k3s-data-dir"]
    k0s.isExperimental = true
    var program = DatastoreKind("program", choice: "exec")
    program.takesPath = true
    return [.etcd, k3s, k0s, program]
}()

func problems(
    file: String? = nil, environment: [String: String] = [:], flags: [NodeOption: [String]] = [:]
) -> [String] {
    do throws(ConfigErrors) {
        _ = try resolve(file: file, environment: environment, flags: flags)
        return []
    } catch {
        return error.problems.map(\.description)
    }
}
