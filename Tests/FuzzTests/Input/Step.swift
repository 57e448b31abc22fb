import MeshBase

/// One event in a fuzzed sequence, encoded as a kind byte, a parameter byte, a length byte and a
/// payload.
package struct Step {
    package let kind: UInt8
    package let number: UInt8
    package let bytes: [UInt8]

    /// Decodes the first 24 steps of an input. Longer sequences find nothing new.
    ///
    /// - Parameter bound: lengths are taken modulo this.
    package static func all(in input: some Collection<UInt8>, shorterThan bound: Int) -> [Step] {
        var reader = ByteReader(Array(input))
        var steps: [Step] = []
        while steps.count < 24, let kind = try? reader.readByte(),
            let number = try? reader.readByte(), let count = try? reader.readByte()
        {
            let bytes = (try? reader.readBytes(Int(count) % bound)) ?? []
            steps.append(Step(kind: kind, number: number, bytes: bytes))
        }
        return steps
    }

    /// Returns the element that the step's number selects.
    package func choice<Element>(of elements: [Element]) -> Element {
        elements[Int(number) % elements.count]
    }

    /// Mutates a valid message, which keeps unguessable fields such as hashes and IDs intact.
    ///
    /// Each edit is three bytes: the operation, the offset and the value.
    package func edit(_ message: [UInt8]) -> [UInt8] {
        var message = message
        var edits = bytes[...]
        while !message.isEmpty, let edit = edits.popFirst(), let low = edits.popFirst(),
            let value = edits.popFirst()
        {
            let start = (Int(edit >> 6) << 8 | Int(low)) % message.count
            let field = start..<min(start + 1 << Int(edit >> 3 & 3), message.count)
            switch edit % 8 {
            case 0, 1: message[start] = value
            case 2: message[start] &+= value % 2 == 0 ? 1 : 255
            case 3: for index in field { message[index] = 0 }
            case 4, 5:
                // The largest numbers, signed and unsigned, and those just below.
                for index in field { message[index] = 255 }
                message[start] >>= value & 1
                message[field.upperBound - 1] -= value >> 1 & 1
            case 6: message.insert(contentsOf: repeatElement(value, count: field.count), at: start)
            default: message.removeSubrange(start..<min(start + Int(value), message.count))
            }
        }
        return message
    }
}
