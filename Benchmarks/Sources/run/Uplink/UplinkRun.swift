import Foundation

/// Measures the Internet traffic of an idle site, and then how soon a remote laptop reaches the site.
///
///     sudo swift run -c release --package-path Benchmarks run uplink [--binary FILE]
///         [--baseline FILE] [--nebula FILE] [--seconds 600] [--settle 120] [--limit 60]
///         [--only metered-online,metered-vanished,default-online,default-vanished] [--logs DIR]
///
/// Each cell of the table has an ``UplinkLab`` of its own, and all labs run at the same time.
/// `--limit` is the longest wait for a response, and `--logs` saves the logs of all nodes.
enum UplinkRun {
    private struct Scenario {
        let isMetered: Bool
        let isLaptopOnline: Bool

        static let all: [Scenario] = [true, false].flatMap { isMetered in
            [true, false].map { Scenario(isMetered: isMetered, isLaptopOnline: $0) }
        }

        var name: String {
            (isMetered ? "metered" : "default") + (isLaptopOnline ? "-online" : "-vanished")
        }
        var settings: String { isMetered ? "`--metered`" : "Default settings" }
        var title: String { settings + (isLaptopOnline ? ", laptop online" : ", laptop vanished") }
        var events: [UplinkLab.Event] {
            isLaptopOnline
                ? [.none, .mappingsLost, .addressChanged, .hubRestarted] : [.laptopReturned]
        }
    }

    private final class Cell {
        let scenario: Scenario
        let site: UplinkLab
        var megabytesPerDay: Double = 0
        var responseTimes: [UplinkLab.Event: String] = [:]

        init(_ scenario: Scenario, site: UplinkLab) {
            self.scenario = scenario
            self.site = site
        }
    }

    /// Lets the previous ping's effects subside before the next event.
    private static let pauseBetweenEvents: Double = 15

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: [
                "--baseline": "", "--nebula": "", "--seconds": "600", "--settle": "120",
                "--limit": "60", "--logs": "",
                "--only": Scenario.all.map(\.name).joined(separator: ","),
            ])
        let scenarios = try options["--only"].split(separator: ",").map { name in
            guard let scenario = Scenario.all.first(where: { $0.name == name }) else {
                throw Failure("--only takes \(Scenario.all.map(\.name).joined(separator: ", "))")
            }
            return scenario
        }
        let (seconds, settlingTime) = (
            try options.count("--seconds"), try options.count("--settle")
        )
        let limit = try options.count("--limit")
        let subjects = SiteSubject.all(options)
        try prepareRun(
            needing: ["conntrack", "etcd", "etcdctl", "ip", "nft", "ping"] + subjects.map(\.binary))
        var labs: [Lab] = []
        defer {
            for lab in labs {
                if options.has("--logs") {
                    try? lab.write(lab.logs(), to: "\(options["--logs"])/\(lab.name).log")
                }
                lab.remove()
            }
        }
        var cells: [String: Cell] = [:]
        let table = try scenarios.map { scenario in
            try subjects.enumerated().map { column, subject in
                // Nebula has no metered mode, so two rows share each of its labs.
                let own = Scenario(
                    isMetered: scenario.isMetered && subject.isOurs,
                    isLaptopOnline: scenario.isLaptopOnline)
                let suffix = "-\(column)-\(own.name)"
                if let cell = cells[suffix] { return cell }
                let lab = try Lab(suffix: suffix)
                labs.append(lab)
                report("starting \(subject.name) in \(lab.name)")
                let cell = Cell(
                    own, site: try UplinkLab(subject, isMetered: own.isMetered, in: lab))
                cells[suffix] = cell
                return cell
            }
        }
        let titles = subjects.map(\.name)
        try measureTraffic(Array(cells.values), after: settlingTime, for: seconds)
        let traffic = zip(scenarios, table).map { scenario, row in
            [scenario.title] + row.map { String(format: "%.1f", $0.megabytesPerDay) }
        }
        try measureResponses(Array(cells.values), limit: limit)
        let responses = zip(scenarios, table).flatMap { scenario, row in
            scenario.events.map { event in
                ["\(scenario.settings), \(event.rawValue)"]
                    + row.map { $0.responseTimes[event] ?? "-" }
            }
        }
        return [
            Table("uplink", ["MB a day"] + titles, traffic),
            Table("uplink-responses", ["First response, s"] + titles, responses),
        ]
    }

    private static func measureTraffic(_ cells: [Cell], after settlingTime: Int, for seconds: Int)
        throws
    {
        for cell in cells { try cell.site.waitForBackup() }
        for cell in cells where !cell.scenario.isLaptopOnline { try cell.site.disconnectLaptop() }
        report("settling for \(settlingTime) s, then measuring for \(seconds) s")
        try pause(seconds: Double(settlingTime))
        let before = try cells.map { (bytes: try $0.site.uplinkBytes(), time: Date()) }
        try pause(seconds: Double(seconds))
        for (cell, start) in zip(cells, before) {
            let bytes = try cell.site.uplinkBytes() - start.bytes
            cell.megabytesPerDay = bytes / -start.time.timeIntervalSinceNow * 0.0864
        }
        for cell in cells { try cell.site.checkCluster() }
    }

    private static func measureResponses(_ cells: [Cell], limit: Int) throws {
        for turn in 0..<(cells.map(\.scenario.events.count).max() ?? 0) {
            if turn > 0 { try pause(seconds: pauseBetweenEvents) }
            var waiting = try cells.filter { turn < $0.scenario.events.count }.map { cell in
                let event = cell.scenario.events[turn]
                try cell.site.apply(event)
                return (cell: cell, event: event, ping: try cell.site.startPing(turn: turn))
            }
            let end = Date() + Double(limit)
            while !waiting.isEmpty {
                try pause(seconds: 0.5)
                waiting.removeAll { cell, event, ping in
                    let seconds = ping.seconds
                    guard seconds != nil || Date() > end else { return false }
                    cell.responseTimes[event] =
                        seconds.map { String(format: "%.1f", $0) } ?? "over \(limit)"
                    ping.stop()
                    return true
                }
            }
        }
    }
}
