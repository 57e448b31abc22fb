// IPsec-MB for the static binary. Calling init_mb_mgr_auto links every cipher in the library (12
// MB). This manager references only the two packet suites (1 MB), with the same functions that the
// library's own managers use.

#if defined(IPSEC_MB_LINKED) && defined(__x86_64__)

#include "ipsec_mb_linked.h"
#include <stdlib.h>
#include <string.h>

typedef IMB_JOB *aead_function(IMB_MGR *, IMB_JOB *);
typedef __typeof__(*(aes_gcm_precomp_t)0) precompute_function;
typedef __typeof__(*(aes_gcm_enc_dec_t)0) gcm_function;

aead_function aead_chacha20_poly1305_sse, aead_chacha20_poly1305_avx2, aead_chacha20_poly1305_avx512;
precompute_function aes_gcm_precomp_256_sse, aes_gcm_precomp_256_avx_gen4,
    aes_gcm_precomp_256_vaes_avx512;
gcm_function aes_gcm_enc_256_sse, aes_gcm_enc_256_avx_gen4, aes_gcm_enc_256_vaes_avx512;
gcm_function aes_gcm_dec_256_sse, aes_gcm_dec_256_avx_gen4, aes_gcm_dec_256_vaes_avx512;
void aes_keyexp_256_enc_sse(const void *raw, void *expanded);

struct kind {
    uint64_t features;
    IMB_ARCH name;
    aead_function *chacha;
    precompute_function *precompute;
    gcm_function *seal;
    gcm_function *open;
};

// Fastest first. Omitting the intermediate CPU generations costs little.
static const struct kind kinds[] = {
    {IMB_CPUFLAGS_AVX512_T2, IMB_ARCH_AVX512, aead_chacha20_poly1305_avx512,
     aes_gcm_precomp_256_vaes_avx512, aes_gcm_enc_256_vaes_avx512, aes_gcm_dec_256_vaes_avx512},
    {IMB_CPUFLAGS_AVX512, IMB_ARCH_AVX512, aead_chacha20_poly1305_avx512,
     aes_gcm_precomp_256_avx_gen4, aes_gcm_enc_256_avx_gen4, aes_gcm_dec_256_avx_gen4},
    {IMB_CPUFLAGS_AVX2, IMB_ARCH_AVX2, aead_chacha20_poly1305_avx2, aes_gcm_precomp_256_avx_gen4,
     aes_gcm_enc_256_avx_gen4, aes_gcm_dec_256_avx_gen4},
    {IMB_CPUFLAGS_SSE, IMB_ARCH_SSE, aead_chacha20_poly1305_sse, aes_gcm_precomp_256_sse,
     aes_gcm_enc_256_sse, aes_gcm_dec_256_sse},
};

// The implementation for this CPU. The first manager sets it before any other thread has a manager.
static const struct kind *present;

static IMB_JOB *next_job(IMB_MGR *manager) { return &manager->jobs[0]; }
static IMB_JOB *submit_job(IMB_MGR *manager) { return present->chacha(manager, &manager->jobs[0]); }
static IMB_JOB *flush_job(IMB_MGR *manager) {
    (void)manager;
    return NULL;
}

static void prepare_key(const void *raw, struct gcm_key_data *key) {
    aes_keyexp_256_enc_sse(raw, key->expanded_keys);
    present->precompute(key);
}

IMB_MGR *packet_manager_alloc(uint64_t flags) {
    (void)flags;
    size_t size = (sizeof(IMB_MGR) + 63) / 64 * 64;
    IMB_MGR *manager = aligned_alloc(64, size);
    if (manager != NULL) memset(manager, 0, size);
    return manager;
}

void packet_manager_free(IMB_MGR *manager) { free(manager); }

void packet_manager_init(IMB_MGR *manager, IMB_ARCH *chosen) {
    manager->features = imb_get_feature_flags();
    for (size_t place = 0; present == NULL && place < sizeof kinds / sizeof *kinds; place++) {
        uint64_t needed = kinds[place].features;
        if ((manager->features & needed) == needed) present = &kinds[place];
    }
    *chosen = present == NULL ? IMB_ARCH_NONE : present->name;
    if (present == NULL) return;
    manager->get_next_job = next_job;
    manager->submit_job_nocheck = submit_job;
    manager->flush_job = flush_job;
    manager->gcm256_pre = prepare_key;
    manager->gcm256_enc = present->seal;
    manager->gcm256_dec = present->open;
}

#endif
