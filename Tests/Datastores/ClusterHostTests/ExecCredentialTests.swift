import ClusterHost
import Testing

@Suite("The credential for kubectl")
struct ExecCredentialTests {
    /// Valid from 11:55 to 13:00 on 1 January 2001, as a server whose clock is behind would sign it.
    private static let hour: String = """
        -----BEGIN CERTIFICATE-----
        MIG+MHICAQEwBQYDK2VwMAwxCjAIBgNVBAMMAWEwHhcNMDEwMTAxMTE1NTAwWhcN
        MDEwMTAxMTMwMDAwWjAMMQowCAYDVQQDDAFhMCowBQYDK2VwAyEA9aO6FYnPd+Ib
        /FIatOD+LRfvZvT6GnA0IN5iVWKsfiQwBQYDK2VwA0EAOLA0SZmS9YSQVI/Yut+o
        s+FcYg/p37J3nxW2SnBuThS65tjwxgq+RttKZv06vABdCdra3KM/HbWn9d1tIRTl
        CQ==
        -----END CERTIFICATE-----
        """
    /// Valid from 11:55 to 12:10 on 1 January 2049.
    private static let tenMinutes: String = """
        -----BEGIN CERTIFICATE-----
        MIG+MHICAQEwBQYDK2VwMAwxCjAIBgNVBAMMAWEwHhcNNDkwMTAxMTE1NTAwWhcN
        NDkwMTAxMTIxMDAwWjAMMQowCAYDVQQDDAFhMCowBQYDK2VwAyEATQhJgt0HIPfq
        oQJAmPWI+8jzV0EiTKLLCl1Xc6dD2RswBQYDK2VwA0EAPw0UBDGjEG3/moMnXDVG
        CAdWehjWr9wQL3tvy2wHLpF+/XVI/MzYR7TM9uoo94IBKVs3Qit2kB8GIFQ7cK5G
        Dg==
        -----END CERTIFICATE-----
        """

    @Test("A client renews after five sixths of the granted lifetime, whatever its clock shows")
    func usableTime() {
        #expect(ExecCredential.usableSeconds(ofCertificate: Self.hour) == 3_000)
        #expect(ExecCredential.usableSeconds(ofCertificate: Self.tenMinutes) == 500)
        #expect(ExecCredential.usableSeconds(ofCertificate: "damaged") == 3_000)
    }

    @Test("The expiration is an RFC 3339 timestamp in UTC")
    func timestamp() {
        let object = ExecCredential.object(certificate: "c", key: "k", renewal: 1_709_168_705)
        #expect(object["status"]?["expirationTimestamp"] == "2024-02-29T01:05:05Z")
        #expect(object["status"]?["clientKeyData"] == "k")
    }
}
