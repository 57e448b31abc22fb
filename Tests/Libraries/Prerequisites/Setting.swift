import Foundation

/// Reads an integer from the environment, to scale or vary a test. Exits if it is not a number.
package func setting(_ name: String, default usual: Int) -> Int {
    guard let text = ProcessInfo.processInfo.environment[name] else { return usual }
    guard let value = Int(text) else {
        print("error: \(name) is \"\(text)\"; set it to a decimal integer, such as \(usual)")
        exit(2)
    }
    return value
}
