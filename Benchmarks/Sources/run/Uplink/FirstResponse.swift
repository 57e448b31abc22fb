import Foundation

/// A ping in the background, which measures the time until its first response.
struct FirstResponse {
    private let start: Date = Date()
    private let lab: Lab
    private let process: Int32

    init(from space: String, to address: String, in lab: Lab) throws {
        self.lab = lab
        process = try lab.start(
            lab.inside(space, ["ping", "-n", "-D", "-i", "0.25", address]), log: "ping")
    }

    /// The seconds until the first response, or `nil` if none has arrived yet.
    var seconds: Double? {
        let line = Machine.text("\(lab.directory)/ping.log").split(separator: "\n")
            .first { $0.contains("time=") }
        return line.flatMap { Double($0.dropFirst().prefix { $0 != "]" }) }
            .map { $0 - start.timeIntervalSince1970 }
    }

    func stop() { lab.stop(process) }
}
