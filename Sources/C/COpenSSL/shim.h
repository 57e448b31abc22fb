#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

// Wrappers for macros, which Swift cannot import.

static inline long copenssl_require_tls12(SSL_CTX *context) {
    return SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
}

static inline long copenssl_set_server_name(SSL *session, const char *name) {
    return SSL_set_tlsext_host_name(session, name);
}

// Generates a P-256 key and a self-signed certificate valid for ten years. Returns 1 on success.
static inline int copenssl_use_own_certificate(SSL_CTX *context) {
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    int worked = 0;
    if (key != NULL && certificate != NULL) {
        X509_NAME *name = X509_get_subject_name(certificate);
        worked = X509_set_version(certificate, 2) == 1 &&
                 ASN1_INTEGER_set(X509_get_serialNumber(certificate), 1) == 1 &&
                 X509_gmtime_adj(X509_getm_notBefore(certificate), -86400) != NULL &&
                 X509_gmtime_adj(X509_getm_notAfter(certificate), 315360000L) != NULL &&
                 X509_NAME_add_entry_by_txt(
                     name, "CN", MBSTRING_ASC, (const unsigned char *)"localhost", -1, -1, 0) == 1 &&
                 X509_set_issuer_name(certificate, name) == 1 &&
                 X509_set_pubkey(certificate, key) == 1 &&
                 X509_sign(certificate, key, EVP_sha256()) > 0 &&
                 SSL_CTX_use_certificate(context, certificate) == 1 &&
                 SSL_CTX_use_PrivateKey(context, key) == 1;
    }
    X509_free(certificate);
    EVP_PKEY_free(key);
    return worked;
}

// SHA1() and the EVP functions would load OpenSSL's configuration file and its providers, and the callers do no I/O.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
static inline void copenssl_sha1(const unsigned char *bytes, size_t count, unsigned char *digest) {
    SHA_CTX context;
    SHA1_Init(&context);
    SHA1_Update(&context, bytes, count);
    SHA1_Final(digest, &context);
}

static inline void copenssl_sha256_init(SHA256_CTX *context) { SHA256_Init(context); }

static inline void copenssl_sha256_update(SHA256_CTX *context, const void *bytes, size_t count) {
    SHA256_Update(context, bytes, count);
}

static inline void copenssl_sha256_final(SHA256_CTX context, unsigned char *digest) {
    SHA256_Final(digest, &context);
}
#pragma GCC diagnostic pop
