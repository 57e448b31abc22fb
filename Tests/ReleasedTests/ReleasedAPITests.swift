import JSONCoding
import Foundation
import HTTPAPI
import Operations
import Testing

/// The `--json` output of release 5bc42f9, which is also what its API returned.
@Suite("API compatibility with release 5bc42f9")
struct ReleasedAPITests {
    private struct Listing: Codable {
        var names: [NameModel]
        var records: [NameRecordModel]
    }

    @Test("Every JSON field of the release keeps its name and type")
    func fields() throws {
        let text = try ReleasedFiles.text("answers.json")
        let answers = try #require(
            try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
        try check(StatusModel.self, answers["status"])
        try check([PeerModel].self, answers["peers"])
        try check([PingModel].self, answers["ping"])
        try check(ClusterStatusModel.self, answers["cluster-status"])
        try check(ExplanationModel.self, answers["cluster-explain"])
        try check(Listing.self, answers["dns-list"])
        try check(NameCountersModel.self, answers["dns-counters"])
        for name in ["dns-add", "dns-rm", "service-add", "service-rm"] {
            try check([NameRecordModel].self, answers[name])
        }
        try check([LedgerEntryModel].self, answers["ledger-get"])
        try check(LedgerEntryModel.self, answers["ledger-put"])
        try check(LedgerChangeModel.self, answers["ledger-watch"])
    }

    /// Decodes a response with the current models, encodes it again and compares the two.
    private func check<Model: Codable>(_ type: Model.Type, _ answer: Any?) throws {
        let answer = try #require(answer, "\(type)")
        let bytes = try JSONSerialization.data(withJSONObject: answer)
        let model = try decodeJSON(type, from: Array(bytes))
        let again = try JSONSerialization.jsonObject(with: Data(try encodeJSON(model)))
        for path in missing(answer, in: again) { Issue.record("\(type) has no \(path)") }
    }

    /// Returns the paths in `old` that are missing or different in `new`.
    private func missing(_ old: Any, in new: Any?, at path: String = "") -> [String] {
        switch (old, new) {
        case (let old as [String: Any], let new as [String: Any]):
            old.flatMap { missing($0.value, in: new[$0.key], at: "\(path).\($0.key)") }
        case (let old as [Any], let new as [Any]) where old.count == new.count:
            zip(old, new).enumerated().flatMap { missing($1.0, in: $1.1, at: "\(path)[\($0)]") }
        case (let old as NSObject, let new as NSObject) where old == new: []
        default: [path]
        }
    }
}
