import Configuration
import Testing

@Test("Quoted input has no password from a URL")
func quotedURL() {
    #expect(quoted("http://anna:p@ss:/w@proxy:3128") == #""http://anna:***@proxy:3128""#)
    #expect(quoted("anna:secret@proxy") == #""anna:***@proxy""#)
    #expect(quoted("http://anna@proxy:3128") == #""http://anna@proxy:3128""#)
}
