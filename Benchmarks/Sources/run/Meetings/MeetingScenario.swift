import Foundation

/// An event after which the machines of two homes must find each other.
enum MeetingScenario: String, CaseIterable {
    case latecomer, address, sites, laptop, hotspot, masquerade, power, invitation, metered

    var title: String {
        switch self {
        case .latecomer: "A machine is installed at a second home"
        case .address: "One home gets a new public address"
        case .sites: "A second home of two machines starts"
        case .laptop: "A laptop runs `mesh add` on another network"
        case .hotspot: "A machine starts behind a router with random ports"
        case .masquerade: "Both routers only masquerade"
        case .power: "The last modem returns after a power cut"
        case .invitation: "An invited machine starts, and the token is closed"
        case .metered: "A machine is installed beside a `--metered` home"
        }
    }

    /// The promised time, in seconds.
    var deadline: Int { self == .metered ? 180 : 60 }

    /// Returns the seconds from the event until traffic flows, or `nil` after twice the deadline.
    func measure(_ homes: Homes) throws -> Double? {
        let isMasquerading = self == .masquerade
        try homes.add("a", isMasquerading ? .plainMasquerade : .ordinary, machines: 2)
        try homes.add(
            "b", isMasquerading ? .plainMasquerade : self == .hotspot ? .randomPorts : .ordinary,
            machines: 2)
        try homes.start("a1", "a2", options: self == .metered ? ["--metered"] : [])
        guard try homes.timeUntil(["a1"], reach: ["a2"], limit: 60) != nil else {
            throw Failure("the first home's machines do not meet")
        }
        let second = [.sites, .power].contains(self) ? ["b1", "b2"] : ["b1"]
        func startSecondHome() throws { for machine in second { try homes.start(machine) } }
        func meet() throws -> Double? {
            try homes.timeUntil(second, reach: ["a1", "a2"], limit: 2 * deadline)
        }
        // The first home has stopped searching by then. Its polls have any phase.
        func wait() throws { try pause(seconds: .random(in: 90...130)) }

        switch self {
        case .latecomer, .sites, .hotspot, .masquerade, .metered:
            try wait()
            try startSecondHome()
        case .laptop:
            try wait()
            let start = Date()
            let visit = homes.command(
                on: "b1", ["mesh", "add", "home", "--token-file", homes.token, "--hostname", "b1"])
            return try execute(visit, mayFail: true).status == 0 ? -start.timeIntervalSinceNow : nil
        case .invitation:
            try homes.administer(on: "a1", ["token", "close", "--yes"])
            try wait()
            let invitation = "\(homes.lab.directory)/invitation"
            try homes.save(
                secretIn: try homes.administer(on: "a1", ["invite", "--token-file", homes.token]),
                to: invitation)
            try homes.start("b1", token: invitation)
        case .address:
            try startSecondHome()
            guard try meet() != nil else { return nil }
            try wait()
            try homes.setPublicAddress(of: Bool.random() ? "a" : "b", last: 3)
        case .power:
            try startSecondHome()
            guard try meet() != nil else { return nil }
            homes.cutPower()
            for home in ["a", "b"] { try homes.setUplink(of: home, isUp: false) }
            try pause(seconds: 5)
            try homes.start("a1", "a2", "b1", "b2")
            for home in ["a", "b"] {
                try pause(seconds: .random(in: 30...60))
                try homes.setPublicAddress(of: home, last: 3)
                try homes.setUplink(of: home, isUp: true)
            }
        }
        return try meet()
    }
}
