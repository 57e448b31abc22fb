import Foundation

/// Describes the machine that runs the benchmark.
enum Machine {
    static func text(_ path: String) -> String {
        (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
    }

    /// The one-minute load average.
    static func load() -> Double {
        text("/proc/loadavg").split(separator: " ").first.flatMap { Double($0) } ?? 0
    }

    /// The number of cores and their model.
    static var cores: String {
        "\(model.replacing(/\((R|TM)\)| Processor/, with: "")), "
            + "\(ProcessInfo.processInfo.activeProcessorCount) cores"
    }

    /// What else affects the results.
    static var system: String {
        let isVirtual = text("/proc/cpuinfo").contains("hypervisor")
        let parts = [
            value(of: "PRETTY_NAME", in: text("/etc/os-release"), separator: "="),
            "Linux " + text("/proc/sys/kernel/osrelease").firstLine,
            "TCP " + text("/proc/sys/net/ipv4/tcp_congestion_control").firstLine,
        ]
        return (parts + vectors + (isVirtual ? ["virtual machine"] : [])).joined(separator: ", ")
    }

    private static var model: String {
        value(of: "model name", in: text("/proc/cpuinfo"), separator: ":")
    }

    /// The CPU model and the extensions that affect encryption speed.
    static var processor: String {
        if isAVXHidden { return "\(model), AVX hidden from the ciphers" }
        if !cipherOption.isEmpty { return "\(model), vector AES hidden from the ciphers" }
        return vectors.isEmpty ? model : "\(model) with \(vectors.joined(separator: ", "))"
    }

    private static var vectors: [String] {
        let flags = value(of: "flags", in: text("/proc/cpuinfo"), separator: ":").split(
            separator: " ")
        return [("avx512f", "AVX-512"), ("avx2", "AVX2"), ("vaes", "VAES")]
            .filter { !isAVXHidden && flags.contains($0.0[...]) }.map(\.1)
    }

    nonisolated(unsafe) private static var isAVXHidden = false

    /// Forces Go and BoringSSL to use their SSE code in all processes started from now on. Our
    /// other cipher libraries have no such switch.
    static func hideAVX() {
        isAVXHidden = true
        // Mask AVX in CPUID leaf 1, and all of leaf 7, including AVX2, AVX-512 and VAES.
        setenv("OPENSSL_ia32cap", "~0x1000000000000000:0", 1)
        setenv("GODEBUG", "cpu.avx=off,cpu.avx2=off", 1)
    }

    /// Makes our ciphers run as on a CPU with AVX2, in all processes started from now on. Go's AES
    /// uses neither extension.
    static func hideVectorAES() {
        // CPUID leaf 7: the AVX-512 bits of EBX, and VAES and VPCLMULQDQ in ECX.
        setenv("OPENSSL_ia32cap", "~0x0:~0x600DC230000", 1)
    }

    /// The options that `up` and `tunnel` need when extensions are hidden.
    static var cipherOption: [String] {
        getenv("OPENSSL_ia32cap") == nil ? [] : ["--packet-cipher", "boringssl"]
    }

    private static func value(of key: String, in text: String, separator: Character) -> String {
        for line in text.split(separator: "\n") where line.hasPrefix(key) {
            let value = line.split(separator: separator, maxSplits: 1).last ?? ""
            return value.trimmingCharacters(in: CharacterSet(charactersIn: " \t\""))
        }
        return "unknown"
    }
}

/// CPU time of one processor, or of all, from /proc/stat (proc(5)).
struct CPUTimes {
    private let total: Double
    private let stolen: Double

    init(processor: Int?) {
        let key = processor.map { "cpu\($0) " } ?? "cpu "
        let line = Machine.text("/proc/stat").split(separator: "\n").first { $0.hasPrefix(key) }
        let fields = (line ?? "").split(separator: " ").dropFirst().compactMap { Double($0) }
        total = fields.prefix(8).reduce(0, +)
        stolen = fields.count > 7 ? fields[7] : 0
    }

    func steal(since earlier: CPUTimes) -> Double {
        let span = total - earlier.total
        return span > 0 ? (stolen - earlier.stolen) / span : 0
    }
}

extension Candidate {
    /// Returns the total user and system time of the processes. The kernel may charge its network
    /// work to whichever process is running, which affects all candidates equally.
    func cpuSeconds() -> Double {
        processes.reduce(0) { sum, process in
            let text = Machine.text("/proc/\(process)/stat")
            let fields = text.split(separator: ")").last?.split(separator: " ") ?? []
            guard fields.count > 12, let user = Double(fields[11]), let system = Double(fields[12])
            else { return sum }
            return sum + (user + system) / 100
        }
    }

    /// Returns each thread's CPU time. The ticks of `stat` are too coarse for an idle process.
    func threadNanoseconds() -> [String: Double] {
        var threads: [String: Double] = [:]
        for process in processes {
            let tasks = "/proc/\(process)/task"
            let names = (try? FileManager.default.contentsOfDirectory(atPath: tasks)) ?? []
            for name in names {
                let fields = Machine.text("\(tasks)/\(name)/schedstat").split(separator: " ")
                threads[name] = fields.first.flatMap { Double($0) } ?? 0
            }
        }
        return threads
    }

    /// Returns the mean VmRSS of the processes, or that of b's end if `last` is set.
    func residentMebibytes(last: Bool = false) -> Double? {
        let sizes = processes.suffix(last ? 1 : processes.count).compactMap { process -> Double? in
            let status = Machine.text("/proc/\(process)/status")
            let line = status.split(separator: "\n").first { $0.hasPrefix("VmRSS:") }
            return line?.split(whereSeparator: \.isWhitespace).dropFirst().first
                .flatMap { Double($0) }
        }
        return sizes.isEmpty ? nil : sizes.reduce(0, +) / Double(sizes.count) / 1024
    }
}
