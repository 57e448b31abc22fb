import CZlib

/// Decompresses a raw DEFLATE stream (RFC 1951) in constant memory.
///
/// - Parameter read: returns the next bytes, and none at the end of the file.
func inflateStream(
    read: () throws(HostFailure) -> [UInt8], write: ([UInt8]) throws(HostFailure) -> Void
) throws(HostFailure) {
    // zlib keeps the address of the stream, so it must not move.
    let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
    defer { stream.deallocate() }
    stream.initialize(to: z_stream())
    // A negative window size selects a stream without a header.
    guard
        inflateInit2_(stream, -MAX_WBITS, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size)) == Z_OK
    else { throw HostFailure("out of memory") }
    defer { inflateEnd(stream) }

    var input: [UInt8] = []
    var output = [UInt8](repeating: 0, count: 1 << 20)
    var status = Z_OK
    while status != Z_STREAM_END {
        if input.isEmpty { input = try read() }
        status = input.withUnsafeMutableBufferPointer { input in
            output.withUnsafeMutableBufferPointer { output in
                stream.pointee.next_in = input.baseAddress
                stream.pointee.avail_in = uInt(input.count)
                stream.pointee.next_out = output.baseAddress
                stream.pointee.avail_out = uInt(output.count)
                return inflate(stream, Z_NO_FLUSH)
            }
        }
        guard status == Z_OK || status == Z_STREAM_END else {
            throw HostFailure(
                status == Z_BUF_ERROR ? "it is truncated" : "its compressed data is damaged")
        }
        input = Array(input.suffix(Int(stream.pointee.avail_in)))
        try write(Array(output.dropLast(Int(stream.pointee.avail_out))))
    }
}
