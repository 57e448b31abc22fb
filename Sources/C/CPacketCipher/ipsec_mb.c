#include "internal.h"

// Intel's Multi-Buffer Crypto library, through its public API. It exists only for x86-64, so it is
// loaded at run time, and the other libraries are used if it is missing. The static binary links it
// in.

#if defined(__x86_64__) && __has_include(<intel-ipsec-mb.h>)

#include <dlfcn.h>
#include <intel-ipsec-mb.h>
#include <pthread.h>

#ifdef IPSEC_MB_LINKED
#include "ipsec_mb_linked.h"
#endif

static pthread_once_t opened = PTHREAD_ONCE_INIT;
static IMB_MGR *(*library_alloc)(uint64_t);
static void (*library_free)(IMB_MGR *);
static void (*library_init)(IMB_MGR *, IMB_ARCH *);
// Shared by all threads for AES, which only reads its function pointers. Written once before any
// read.
static IMB_MGR *shared;
// The packet thread's own manager, for jobs.
static _Thread_local IMB_MGR *own;

// Returns an initialized manager, or NULL. Without AES-NI the library leaves the function pointers
// unset.
static IMB_MGR *new_manager(void) {
    IMB_MGR *manager = library_alloc(0);
    if (manager == NULL) return NULL;
    IMB_ARCH chosen = IMB_ARCH_NONE;
    library_init(manager, &chosen);
    if (chosen > IMB_ARCH_NOAESNI) return manager;
    library_free(manager);
    return NULL;
}

#ifdef IPSEC_MB_LINKED
static void open_library(void) {
    library_alloc = packet_manager_alloc;
    library_free = packet_manager_free;
    library_init = packet_manager_init;
    shared = new_manager();
}
#else
static void open_library(void) {
    void *library = dlopen("libIPSec_MB.so.1", RTLD_NOW | RTLD_LOCAL);
    if (library == NULL) return;
    unsigned (*version)(void) = (unsigned (*)(void))dlsym(library, "imb_get_version");
    // The manager is a struct of function pointers whose layout changes between minor versions.
    if (version == NULL || (version() >> 8) != (IMB_VERSION_NUM >> 8)) return;
    library_alloc = (IMB_MGR * (*)(uint64_t)) dlsym(library, "alloc_mb_mgr");
    library_free = (void (*)(IMB_MGR *))dlsym(library, "free_mb_mgr");
    library_init = (void (*)(IMB_MGR *, IMB_ARCH *))dlsym(library, "init_mb_mgr_auto");
    if (library_alloc == NULL || library_free == NULL || library_init == NULL) return;
    shared = new_manager();
}
#endif

// A single-packet AEAD job is complete when submitting it returns: nothing stays queued.
static int run_chacha(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output,
    uint8_t *tag, IMB_CIPHER_DIRECTION direction) {
    IMB_MGR *manager = own;
    uint8_t nonce[12];
    nonce_little(nonce, counter);
    IMB_JOB *job = IMB_GET_NEXT_JOB(manager);
    job->cipher_mode = IMB_CIPHER_CHACHA20_POLY1305;
    job->hash_alg = IMB_AUTH_CHACHA20_POLY1305;
    job->cipher_direction = direction;
    job->chain_order =
        direction == IMB_DIR_ENCRYPT ? IMB_ORDER_CIPHER_HASH : IMB_ORDER_HASH_CIPHER;
    job->enc_keys = key_form(key);
    job->dec_keys = key_form(key);
    job->key_len_in_bytes = 32;
    job->src = input;
    job->dst = output;
    job->cipher_start_src_offset_in_bytes = 0;
    job->msg_len_to_cipher_in_bytes = count;
    job->hash_start_src_offset_in_bytes = 0;
    job->msg_len_to_hash_in_bytes = count;
    job->iv = nonce;
    job->iv_len_in_bytes = 12;
    job->u.CHACHA20_POLY1305.aad = NULL;
    job->u.CHACHA20_POLY1305.aad_len_in_bytes = 0;
    job->auth_tag_output = tag;
    job->auth_tag_output_len_in_bytes = PACKET_TAG_BYTES;
    IMB_JOB *done = IMB_SUBMIT_JOB_NOCHECK(manager);
    if (done == NULL) done = IMB_FLUSH_JOB(manager);
    return done != NULL && done->status == IMB_STATUS_COMPLETED ? 0 : -1;
}

static void seal_chacha(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    if (own == NULL) {
        sodium_chacha.seal(key, counter, input, count, output);
    } else if (
        run_chacha(key, counter, input, count, output, output + count, IMB_DIR_ENCRYPT) != 0) {
        // Cannot happen. A zeroed packet leaks nothing, and the peer rejects its tag.
        memset(output, 0, count + PACKET_TAG_BYTES);
    }
}

static int open_chacha(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    if (own == NULL) return sodium_chacha.open(key, counter, input, count, output);
    if (count < PACKET_TAG_BYTES) return -1;
    uint8_t tag[PACKET_TAG_BYTES];
    size_t length = count - PACKET_TAG_BYTES;
    if (run_chacha(key, counter, input, length, output, tag, IMB_DIR_DECRYPT) != 0) return -1;
    return compare_tags(tag, input + length);
}

static void expand_aes(packet_key *key, const uint8_t *raw) {
    IMB_AES256_GCM_PRE(shared, raw, (struct gcm_key_data *)((uint8_t *)key + KEY_FORM));
}

static void seal_aes(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    uint8_t nonce[12];
    struct gcm_context_data context;
    nonce_big(nonce, counter);
    IMB_AES256_GCM_ENC(
        shared, (const struct gcm_key_data *)key_form(key), &context, output, input, count, nonce,
        NULL, 0, output + count, PACKET_TAG_BYTES);
}

static int open_aes(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    if (count < PACKET_TAG_BYTES) return -1;
    uint8_t nonce[12], tag[PACKET_TAG_BYTES];
    struct gcm_context_data context;
    size_t length = count - PACKET_TAG_BYTES;
    nonce_big(nonce, counter);
    IMB_AES256_GCM_DEC(
        shared, (const struct gcm_key_data *)key_form(key), &context, output, input, length, nonce,
        NULL, 0, tag, PACKET_TAG_BYTES);
    return compare_tags(tag, input + length);
}

static const struct packet_cipher chacha = {KEY_FORM + 32, expand_raw, seal_chacha, open_chacha};
static const struct packet_cipher aes = {
    KEY_FORM + sizeof(struct gcm_key_data), expand_aes, seal_aes, open_aes};

const struct packet_cipher *ipsec_mb_cipher(enum packet_suite suite) {
    pthread_once(&opened, open_library);
    // libsodium is the ChaCha20-Poly1305 fallback for some threads. It also detects AES
    // instructions, which rule out table lookups.
    if (shared == NULL || sodium_cipher(suite) == NULL) return NULL;
    return suite == PACKET_CHACHA20_POLY1305 ? &chacha : &aes;
}

void packet_thread_start(const struct packet_cipher *cipher) {
    if (cipher == &chacha && own == NULL) own = new_manager();
}

void packet_thread_stop(void) {
    if (own != NULL) library_free(own);
    own = NULL;
}

#else

const struct packet_cipher *ipsec_mb_cipher(enum packet_suite suite) {
    (void)suite;
    return NULL;
}

void packet_thread_start(const struct packet_cipher *cipher) { (void)cipher; }
void packet_thread_stop(void) {}

#endif
