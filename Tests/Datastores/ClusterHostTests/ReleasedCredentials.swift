/// The datastore credentials that a released version created for a test mesh. The keys protect
/// nothing.
enum ReleasedCredentials {
    /// The 32-byte key, in Base64.
    static let caKey: String = "9Q1W030Wrw3VrekXEGV3S6dXbXJdS/dbCcWHH7bg4qc="
    static let caCertificate: String = """
        -----BEGIN CERTIFICATE-----
        MIIBxzCCAWygAwIBAgIVAOLiWE0LCtg94WwDn/hyJwoxTq+eMAoGCCqGSM49BAMC
        MD4xPDA6BgNVBAMMM2VkZ2V2cG4tYjU0OWVkMDY2NDVhMTk2ZTBiMmU2ODE1YTI3
        OTcxNjUgY2x1c3RlciBnMTAgFw03MDAxMDEwMDAwMDBaGA85OTk5MTIzMTIzNTk1
        OVowPjE8MDoGA1UEAwwzZWRnZXZwbi1iNTQ5ZWQwNjY0NWExOTZlMGIyZTY4MTVh
        Mjc5NzE2NSBjbHVzdGVyIGcxMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEeERb
        23glbTCGdtU+uucKvHn8junwH3nvd/kpFYz1SLQzRshSlkVejLVTTkqcMgUzvqiV
        MWyps6x0jwRZsQgBJqNFMEMwEgYDVR0TAQH/BAgwBgEB/wIBADAOBgNVHQ8BAf8E
        BAMCAQYwHQYDVR0OBBYEFH4n5HmOVnV/fO0GcvZTF1bsebLCMAoGCCqGSM49BAMC
        A0kAMEYCIQCYuRE5otj1RBFbmvKQCZ3Dfalco6ZBLBN+0FVHVg1lNgIhAO4Gaz7G
        fqvCD3TpzCpPTUnitCGvQPzwPo5BmmUKNJZe
        -----END CERTIFICATE-----
        """
    static let key: String = """
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg+G3jaJ5n0/IUg0lh
        z+pncnb6VIbrAeNCJoz0X2/xcZOhRANCAASxI1nb6k5KPO9xv+8OUcoQeo/KPY1U
        h2PdFbVTA2VsNT3VLFwBZ2jevE7kELzUU845/zic4DzFhYMZiWy/dqm3
        -----END PRIVATE KEY-----
        """
    static let certificate: String = """
        -----BEGIN CERTIFICATE-----
        MIIB9DCCAZmgAwIBAgIVAJMRnW/3H4W9e6RbofUhWd19dtogMAoGCCqGSM49BAMC
        MD4xPDA6BgNVBAMMM2VkZ2V2cG4tYjU0OWVkMDY2NDVhMTk2ZTBiMmU2ODE1YTI3
        OTcxNjUgY2x1c3RlciBnMTAgFw03MDAxMDEwMDAwMDBaGA85OTk5MTIzMTIzNTk1
        OVowFDESMBAGA1UEAwwJbjEtODUwMzA5MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcD
        QgAEsSNZ2+pOSjzvcb/vDlHKEHqPyj2NVIdj3RW1UwNlbDU91SxcAWdo3rxO5BC8
        1FPOOf84nOA8xYWDGYlsv3apt6OBmzCBmDAMBgNVHRMBAf8EAjAAMA4GA1UdDwEB
        /wQEAwIHgDAdBgNVHSUEFjAUBggrBgEFBQcDAQYIKwYBBQUHAwIwOAYDVR0RBDEw
        L4cECjST+ocQ/STXDbpn/FngdGWAzbu8foIPbjEubGFiLmludGVybmFshwR/AAAB
        MB8GA1UdIwQYMBaAFH4n5HmOVnV/fO0GcvZTF1bsebLCMAoGCCqGSM49BAMCA0kA
        MEYCIQCrlQPin5vYji6c8ndjytRIHBEUc9BwEWWB3NAcZOk6sgIhAIjfv33PDeFD
        rkaJIFBLOAFI4uHFwQ+unaUiyeV16Jx6
        -----END CERTIFICATE-----
        """
}
