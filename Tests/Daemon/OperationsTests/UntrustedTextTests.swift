import JSONCoding
import ClusterModel
import HTTPAPI
import Ledger
import MeshNode
import Operations
import Testing

@Suite("Text from members in API responses")
struct UntrustedTextTests {
    private static let text: String = "v1\u{1B}[2J\n\u{7F}\u{9B}\u{202E}\\n\"é"

    @Test("A published version string is escaped")
    func version() async throws {
        try await withNode { node in
            var report = MaintenanceReport()
            report.version = Self.text
            try await node.runtime.perform { [report] state in
                try state.records.put(
                    bucket: "cluster", key: MaintenanceReport.key, value: report.encoded,
                    &state.context)
            }
            let response = await node.ask("GET", "/v1/cluster/upkeep")
            let model = try decodeJSON(UpkeepModel.self, from: response.body)
            #expect(model.machines.map(\.version) == [Self.text.printable])
        }
    }

    @Test("A ledger value arrives unchanged, in JSON that is safe for a terminal")
    func ledgerValue() async throws {
        try await withNode { node in
            _ = try await PutEntry(bucket: "app", key: "a", value: Array(Self.text.utf8))
                .perform(on: node.running)
            let response = await node.ask("GET", "/v1/ledger/app")
            #expect(response.text == response.text.printable)
            let entries = try decodeJSON([LedgerEntryModel].self, from: response.body)
            #expect(entries.map(\.value) == [Self.text])
        }
    }
}
