import Foundation
import Testing

/// The switches that disable safety rules of the consensus are an SPI, which the compiler hides from
/// every file that does not import it.
@Suite("The daemon cannot disable safety rules")
struct SafetyRuleTests {
    @Test(
        "A consensus configuration declares its rules as an SPI, and takes none as an argument",
        arguments: [("Bootstrap", "Bootstrap"), ("Leases", "Lease")])
    func rulesAreSPI(module: String, name: String) throws {
        let lines = try SourceTree.code("\(SourceTree.folder(of: module))/\(name)Types.swift")
        let uses = lines.filter { $0.contains(": \(name)Rules") }
        #expect(uses.count == 1 && uses.allSatisfy { $0.contains("@_spi(Simulation) public var") })
    }

    @Test("Only the simulator imports the SPI")
    func onlySimulatorImportsSPI() throws {
        let allowed: Set = ["Bootstrap", "Leases", "Simulator"]
        for target in SourceTree.targets where !allowed.contains(target) {
            for path in SourceTree.files(in: SourceTree.folder(of: target), suffixes: [".swift"]) {
                let text = try SourceTree.text(path)
                let isHidden = strstr(text, "@_spi(Simulation)") == nil
                #expect(isHidden, "\(path) can disable safety rules")
            }
        }
    }

    @Test("Only the simulate command imports the simulator")
    func onlySimulateImportsSimulator() throws {
        let allowed = [
            SourceTree.folder(of: "SimulationRunner") + "/",
            SourceTree.folder(of: "edgevpn-swift") + "/SimulateCommand.swift:",
        ]
        for (module, location) in try SourceTree.imports(in: "Sources") where module == "Simulator"
        {
            #expect(allowed.contains(where: location.hasPrefix), "\(location) imports Simulator")
        }
    }
}
