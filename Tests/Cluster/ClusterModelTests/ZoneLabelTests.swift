import ClusterModel
import Foundation
import Testing

@Suite("A Node's site and zone labels")
struct ZoneLabelTests {
    private func node(zone: String?, written: String?, site: String? = "new", uid: String = "a")
        throws -> KubernetesNode
    {
        let labels: [String: String?] = [ZoneLabel.key: zone, ZoneLabel.siteKey: site]
        let annotations: [String: String?] = [ZoneLabel.annotation: written]
        let metadata: [String: Any] = [
            "name": "a", "uid": uid, "labels": labels.compactMapValues { $0 },
            "annotations": annotations.compactMapValues { $0 },
        ]
        return try JSONDecoder().decode(
            KubernetesNode.self,
            from: JSONSerialization.data(withJSONObject: ["metadata": metadata]))
    }

    @Test("An inferred site never sets or changes the zone, and an explicit one only its own")
    func zone() throws {
        let cases: [(zone: String?, written: String?, followsExplicitSite: Bool)] = [
            (nil, nil, true), (nil, "new", true), ("old", "old", true), ("new", "new", false),
            ("foreign", nil, false), ("foreign", "old", false),
        ]
        for (zone, written, follows) in cases {
            let label = ZoneLabel(try node(zone: zone, written: written).metadata)
            #expect(label.changes(for: "new", isExplicit: false)?.labels ?? [:] == [:])
            let labels = label.changes(for: "new", isExplicit: true)?.labels ?? [:]
            #expect(labels == (follows ? [ZoneLabel.key: "new"] : [:]))
        }
    }

    @Test("The site label follows an inferred site", arguments: [nil, "old"])
    func site(_ present: String?) throws {
        let label = ZoneLabel(try node(zone: nil, written: nil, site: present).metadata)
        #expect(label.changes(for: "new", isExplicit: false)?.labels == [ZoneLabel.siteKey: "new"])
    }

    @Test("The node gives up a zone that was deleted or replaced", arguments: [nil, "foreign"])
    func release(_ zone: String?) throws {
        let label = ZoneLabel(try node(zone: zone, written: "old").metadata)
        let deletion: [String: String?] = [ZoneLabel.annotation: nil]
        #expect(label.changes(for: "new", isExplicit: false)?.annotations == deletion)
        let released = ZoneLabel(try node(zone: zone, written: nil).metadata)
        #expect(released.changes(for: "new", isExplicit: false) == nil)
    }

    @Test("A recreated Node gets its zone back, unless it has a newer one")
    func recreatedNode() throws {
        let saved = NodeMetadata(of: try node(zone: "old", written: "old"))
        let bare = try node(zone: nil, written: nil, site: nil, uid: "b")
        #expect(saved.additions(to: bare)?.labels == [ZoneLabel.key: "old"])
        #expect(saved.additions(to: bare)?.annotations == [ZoneLabel.annotation: "old"])
        for written in [nil, "new"] {
            let added = saved.additions(to: try node(zone: "new", written: written, uid: "b"))
            #expect(added?.labels == [:] && added?.annotations == [:])
        }
        let chosen = NodeMetadata(of: try node(zone: "chosen", written: "old"))
        let labeled = try node(zone: "new", written: "new", uid: "b")
        #expect(chosen.additions(to: labeled)?.labels == [ZoneLabel.key: "chosen"])
        let foreign = try node(zone: "foreign", written: "new", uid: "b")
        #expect(chosen.additions(to: foreign)?.labels == [:])
    }
}
