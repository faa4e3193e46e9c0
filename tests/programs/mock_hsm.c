/* A PKCS #11 module that passes calls on to SoftHSM, with the peculiarity named in the file `mock-mode`.
 * It appends the calls that tests count to `mock-calls`. */
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

typedef unsigned long ulong;
typedef unsigned char byte;
typedef struct { ulong type; void *parameter; ulong length; } Mechanism;
typedef struct { byte *iv; ulong iv_length; } GcmParams;
typedef struct { ulong hash, mgf; } OaepParams;
typedef struct { char texts[96]; ulong flags; } TokenInfo;
typedef struct { byte version[2]; ulong (*call[68])(); } FunctionList;

enum { INITIALIZE = 0, FINALIZE = 1, GET_TOKEN_INFO = 6, OPEN_SESSION = 12, LOGIN = 18, ENCRYPT_INIT = 29,
       DECRYPT_INIT = 33, DECRYPT = 34 };
enum { DEVICE_REMOVED = 0x32, ENCRYPTED_DATA_INVALID = 0x40, MECHANISM_INVALID = 0x70, MECHANISM_PARAM_INVALID = 0x71 };
enum { RSA_X_509 = 0x3, RSA_PKCS_OAEP = 0x9, SHA256 = 0x250, MGF1_SHA256 = 0x2, USER_PIN_LOCKED = 0x40000 };

static FunctionList *real, own;
static void *softhsm;
static char mode[32];

static int is(const char *name) { return strcmp(mode, name) == 0; }

static void record(const char *call) {
    FILE *calls = fopen("mock-calls", "a");
    fprintf(calls, "%s\n", call);
    fclose(calls);
}

static ulong initialize(void *arguments) {
    record("Initialize");
    return real->call[INITIALIZE](arguments);
}

static ulong finalize(void *reserved) {
    record("Finalize");
    return real->call[FINALIZE](reserved);
}

static ulong get_token_info(ulong slot, TokenInfo *info) {
    ulong result = real->call[GET_TOKEN_INFO](slot, info);
    if (is("locked")) info->flags |= USER_PIN_LOCKED;
    return result;
}

static ulong open_session(ulong slot, ulong flags, void *application, void *notify, ulong *session) {
    if (is("warns") || is("unplugged")) fputs("WARNING: the firmware is old\n", stderr);
    return is("unplugged") ? DEVICE_REMOVED : real->call[OPEN_SESSION](slot, flags, application, notify, session);
}

static ulong login(ulong session, ulong user, char *pin, ulong length) {
    record("Login");
    if (is("warns")) fprintf(stderr, "trace: login\nwarning: the PIN %.*s is weak\n", (int)length, pin);
    return real->call[LOGIN](session, user, pin, length);
}

static ulong encrypt_init(ulong session, Mechanism *mechanism, ulong key) {
    if (is("rsa-only")) return MECHANISM_INVALID;
    if (is("own-nonce") || is("zero-nonce")) {
        GcmParams *gcm = mechanism->parameter;
        for (ulong at = 0; at < gcm->iv_length; at++)
            if (gcm->iv[at]) return MECHANISM_PARAM_INVALID;
        if (is("own-nonce")) getrandom(gcm->iv, gcm->iv_length, 0);
    }
    return real->call[ENCRYPT_INIT](session, mechanism, key);
}

/* SoftHSM 2.6 lacks OAEP with SHA-256, so "rsa-only" has it do plain RSA, and OpenSSL remove the padding. */
static ulong decrypt_init(ulong session, Mechanism *mechanism, ulong key) {
    if (!is("rsa-only")) return real->call[DECRYPT_INIT](session, mechanism, key);
    if (mechanism->type != RSA_PKCS_OAEP) return MECHANISM_INVALID;
    OaepParams *oaep = mechanism->parameter;
    if (oaep->hash != SHA256 || oaep->mgf != MGF1_SHA256) return MECHANISM_PARAM_INVALID;
    Mechanism plain = {RSA_X_509, NULL, 0};
    return real->call[DECRYPT_INIT](session, &plain, key);
}

static ulong decrypt(ulong session, byte *input, ulong length, byte *output, ulong *size) {
    ulong result = real->call[DECRYPT](session, input, length, output, size);
    if (!is("rsa-only") || !output || result) return result;
    void *(*sha256)(void) = dlsym(softhsm, "EVP_sha256");
    int (*unpad)(byte *, int, byte *, int, int, byte *, int, void *, void *) =
        dlsym(softhsm, "RSA_padding_check_PKCS1_OAEP_mgf1");
    byte padded[1024];
    memcpy(padded, output, *size);
    int found = unpad(output, *size, padded, *size, length, NULL, 0, sha256(), sha256());
    *size = found < 0 ? 0 : found;
    return found < 0 ? ENCRYPTED_DATA_INVALID : 0;
}

ulong C_GetFunctionList(FunctionList **list) {
    FILE *file = fopen("mock-mode", "r");
    if (file) {
        fscanf(file, "%31s", mode);
        fclose(file);
    }
    softhsm = dlopen(SOFTHSM, RTLD_NOW);
    ulong (*get)(FunctionList **) = dlsym(softhsm, "C_GetFunctionList");
    get(&real);
    own = *real;
    own.call[INITIALIZE] = (void *)initialize;
    own.call[FINALIZE] = (void *)finalize;
    own.call[GET_TOKEN_INFO] = (void *)get_token_info;
    own.call[OPEN_SESSION] = (void *)open_session;
    own.call[LOGIN] = (void *)login;
    own.call[ENCRYPT_INIT] = (void *)encrypt_init;
    own.call[DECRYPT_INIT] = (void *)decrypt_init;
    own.call[DECRYPT] = (void *)decrypt;
    *list = &own;
    return 0;
}
