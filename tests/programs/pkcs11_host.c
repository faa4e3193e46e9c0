/* Usage: host MODULE SCENARIO. Calls a PKCS #11 module, and prints "done" if every call returns the expected code. */

#include <assert.h>
#include <dirent.h>
#include <dlfcn.h>
#include <p11-kit/pkcs11.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXPECT(code, call) expect(CKR_##code, p->call, #call, __LINE__)
#define OK(call) EXPECT(OK, call)
enum { SLOT = 1, THREADS = 6, UNKNOWN = 99999 };

static const char *path;
static void *library;
static CK_FUNCTION_LIST *p;
static CK_SESSION_HANDLE session;
static CK_OBJECT_HANDLE key;
static CK_MECHANISM ecdsa = {CKM_ECDSA, NULL, 0};
static CK_BYTE digest[32] = {7};
static atomic_int is_stopped;

static void expect(CK_RV expected, CK_RV found, const char *call, int line) {
    if (found != expected) {
        fprintf(stderr, "line %d: %s returned %#lx, not %#lx\n", line, call, found, expected);
        _exit(1);
    }
}

static void load(void) {
    library = dlopen(path, RTLD_NOW);
    assert(library && ((CK_C_GetFunctionList)dlsym(library, "C_GetFunctionList"))(&p) == CKR_OK);
}

static CK_SESSION_HANDLE open_session(void) {
    CK_SESSION_HANDLE opened;
    OK(C_OpenSession(SLOT, CKF_SERIAL_SESSION, NULL, NULL, &opened));
    return opened;
}

static CK_OBJECT_HANDLE find(CK_SESSION_HANDLE in, CK_OBJECT_CLASS class, char *label) {
    CK_ATTRIBUTE template[] = {{CKA_CLASS, &class, sizeof class}, {CKA_LABEL, label, strlen(label)}};
    CK_OBJECT_HANDLE found[2];
    CK_ULONG count;
    OK(C_FindObjectsInit(in, template, 2));
    OK(C_FindObjects(in, found, 2, &count));
    OK(C_FindObjectsFinal(in));
    assert(count < 2);
    return count ? found[0] : CK_INVALID_HANDLE;
}

static void start(CK_FLAGS flags) {
    CK_C_INITIALIZE_ARGS arguments = {.flags = flags};
    OK(C_Initialize(&arguments));
    session = open_session();
    key = find(session, CKO_PRIVATE_KEY, "ecdsa-p256");
}

/* The buffers are on the heap and have their exact size, so that valgrind sees every overrun. */
static void sign(CK_SESSION_HANDLE in) {
    CK_ULONG length;
    CK_BYTE *too_short = malloc(63), *signature = calloc(64, 1), zeros[64] = {0};
    OK(C_SignInit(in, &ecdsa, key));
    OK(C_Sign(in, digest, 32, NULL, &length));
    assert(length-- == 64);
    EXPECT(BUFFER_TOO_SMALL, C_Sign(in, digest, 32, too_short, &length));
    OK(C_Sign(in, digest, 32, signature, &length));
    assert(length == 64 && memcmp(signature, zeros, 64));
    free(too_short);
    free(signature);
}

/* Finds the issuer of an old version's certificate, as a host that builds the chain does. */
static void find_issuer(void) {
    CK_BYTE name[256];
    CK_ATTRIBUTE template = {CKA_ISSUER, name, sizeof name};
    CK_ULONG found, count;
    start(0);
    OK(C_GetAttributeValue(session, find(session, CKO_CERTIFICATE, "ecdsa-p256@1"), &template, 1));
    template.type = CKA_SUBJECT;
    OK(C_FindObjectsInit(session, &template, 1));
    OK(C_FindObjects(session, &found, 1, &count));
    assert(count == 1);
}

static CK_RV create_mutex(void **mutex) { return *mutex = NULL, CKR_OK; }
static CK_RV use_mutex(void *mutex) { return mutex ? CKR_MUTEX_BAD : CKR_OK; }

static void wrong_initialization(void) {
    CK_INFO info;
    EXPECT(ARGUMENTS_BAD, C_GetFunctionList(NULL));
    EXPECT(CRYPTOKI_NOT_INITIALIZED, C_GetInfo(&info));
    EXPECT(CRYPTOKI_NOT_INITIALIZED, C_SignInit(1, &ecdsa, 1));
    EXPECT(CRYPTOKI_NOT_INITIALIZED, C_Finalize(NULL));
    CK_C_INITIALIZE_ARGS reserved = {.pReserved = &info}, partial = {.LockMutex = use_mutex};
    CK_C_INITIALIZE_ARGS own_locks = {create_mutex, use_mutex, use_mutex, use_mutex, 0, NULL};
    EXPECT(ARGUMENTS_BAD, C_Initialize(&reserved));
    EXPECT(ARGUMENTS_BAD, C_Initialize(&partial));
    EXPECT(CANT_LOCK, C_Initialize(&own_locks));
    start(0);
    EXPECT(CRYPTOKI_ALREADY_INITIALIZED, C_Initialize(NULL));
    EXPECT(ARGUMENTS_BAD, C_Finalize(&info));
}

static void wrong_slots_and_sessions(void) {
    CK_ULONG count = 1, *one = malloc(sizeof *one);
    CK_MECHANISM_INFO mechanism;
    EXPECT(ARGUMENTS_BAD, C_GetInfo(NULL));
    EXPECT(ARGUMENTS_BAD, C_GetSlotList(CK_TRUE, one, NULL));
    EXPECT(ARGUMENTS_BAD, C_GetSlotInfo(SLOT, NULL));
    EXPECT(ARGUMENTS_BAD, C_GetTokenInfo(SLOT, NULL));
    EXPECT(ARGUMENTS_BAD, C_GetMechanismInfo(SLOT, CKM_ECDSA, NULL));
    EXPECT(ARGUMENTS_BAD, C_GetSessionInfo(session, NULL));
    EXPECT(ARGUMENTS_BAD, C_OpenSession(SLOT, CKF_SERIAL_SESSION, NULL, NULL, NULL));
    EXPECT(BUFFER_TOO_SMALL, C_GetMechanismList(SLOT, one, &count));
    assert(count > 1);
    EXPECT(MECHANISM_INVALID, C_GetMechanismInfo(SLOT, CKM_AES_GCM, &mechanism));
    EXPECT(SLOT_ID_INVALID, C_OpenSession(0, CKF_SERIAL_SESSION, NULL, NULL, one));
    EXPECT(SESSION_PARALLEL_NOT_SUPPORTED, C_OpenSession(SLOT, 0, NULL, NULL, one));
    EXPECT(USER_NOT_LOGGED_IN, C_Logout(session));
    EXPECT(USER_TYPE_INVALID, C_Login(session, UNKNOWN, NULL, 0));
    OK(C_Login(session, CKU_USER, NULL, 0));
    EXPECT(USER_ALREADY_LOGGED_IN, C_Login(session, CKU_USER, digest, 4));
    EXPECT(FUNCTION_NOT_SUPPORTED, C_DestroyObject(session, key));
    free(one);
}

static void wrong_searches_and_attributes(void) {
    CK_ULONG count, found, class = 0;
    CK_ATTRIBUTE no_value = {CKA_LABEL, NULL, 4};
    EXPECT(OPERATION_NOT_INITIALIZED, C_FindObjects(session, &found, 1, &count));
    EXPECT(OPERATION_NOT_INITIALIZED, C_FindObjectsFinal(session));
    EXPECT(ARGUMENTS_BAD, C_FindObjectsInit(session, NULL, 1));
    EXPECT(ATTRIBUTE_VALUE_INVALID, C_FindObjectsInit(session, &no_value, 1));
    OK(C_FindObjectsInit(session, NULL, 0));
    EXPECT(OPERATION_ACTIVE, C_FindObjectsInit(session, NULL, 0));
    EXPECT(ARGUMENTS_BAD, C_FindObjects(session, NULL, 1, &count));
    EXPECT(ARGUMENTS_BAD, C_FindObjects(session, &found, 1, NULL));
    OK(C_FindObjectsFinal(session));
    assert(!find(session, CKO_PRIVATE_KEY, "\xff no alias") && !find(session, CKO_PRIVATE_KEY, "orders"));
    assert(find(session, CKO_PRIVATE_KEY, "ecdsa-p256") == key);
    EXPECT(ARGUMENTS_BAD, C_GetAttributeValue(session, key, NULL, 1));
    EXPECT(OBJECT_HANDLE_INVALID, C_GetAttributeValue(session, UNKNOWN, &no_value, 1));
    CK_ULONG cases[][2] = {
        {CKA_LABEL, CKR_BUFFER_TOO_SMALL}, {CKA_VALUE, CKR_ATTRIBUTE_SENSITIVE}, {CKA_MODULUS, CKR_ATTRIBUTE_TYPE_INVALID}};
    for (int at = 0; at < 3; at++, class = 0) {
        CK_ATTRIBUTE template[] = {{cases[at][0], malloc(2), 2}, {CKA_CLASS, &class, sizeof class}, {CKA_ID, NULL, 0}};
        assert(p->C_GetAttributeValue(session, key, template, 3) == cases[at][1]);
        assert(template[0].ulValueLen == (CK_ULONG)-1 && class == CKO_PRIVATE_KEY && template[2].ulValueLen == 20);
        free(template[0].pValue);
    }
}

static void wrong_signatures(void) {
    CK_OBJECT_HANDLE rsa = find(session, CKO_PRIVATE_KEY, "rsa-2048");
    CK_RSA_PKCS_PSS_PARAMS long_salt = {CKM_SHA256, CKG_MGF1_SHA256, 223}, other_mask = {CKM_SHA256, CKG_MGF1_SHA1, 32};
    CK_MECHANISM pkcs1 = {CKM_RSA_PKCS, NULL, 0}, unknown = {CKM_AES_GCM, NULL, 0}, bad_parameters[] = {
        {CKM_RSA_PKCS_PSS, NULL, sizeof long_salt}, {CKM_RSA_PKCS_PSS, &long_salt, 1}, {CKM_RSA_PKCS, digest, 1},
        {CKM_RSA_PKCS_PSS, &long_salt, sizeof long_salt}, {CKM_RSA_PKCS_PSS, &other_mask, sizeof other_mask}};
    CK_BYTE out[256] = {0};
    CK_ULONG length = sizeof out;
    EXPECT(OPERATION_NOT_INITIALIZED, C_Sign(session, digest, 32, out, &length));
    EXPECT(OPERATION_NOT_INITIALIZED, C_SignUpdate(session, digest, 32));
    EXPECT(OPERATION_NOT_INITIALIZED, C_SignFinal(session, out, &length));
    EXPECT(ARGUMENTS_BAD, C_SignInit(session, NULL, key));
    EXPECT(MECHANISM_INVALID, C_SignInit(session, &unknown, key));
    EXPECT(KEY_HANDLE_INVALID, C_SignInit(session, &ecdsa, UNKNOWN));
    EXPECT(KEY_TYPE_INCONSISTENT, C_SignInit(session, &ecdsa, rsa));
    EXPECT(KEY_FUNCTION_NOT_PERMITTED, C_SignInit(session, &ecdsa, find(session, CKO_PUBLIC_KEY, "ecdsa-p256")));
    EXPECT(KEY_FUNCTION_NOT_PERMITTED, C_SignInit(session, &pkcs1, find(session, CKO_PRIVATE_KEY, "rsa-oaep-2048")));
    for (int at = 0; at < 5; at++) EXPECT(MECHANISM_PARAM_INVALID, C_SignInit(session, bad_parameters + at, rsa));
    /* Each failure ends its operation, so that the next one can start. */
    OK(C_SignInit(session, &pkcs1, rsa));
    EXPECT(OPERATION_ACTIVE, C_SignInit(session, &pkcs1, rsa));
    EXPECT(DATA_INVALID, C_Sign(session, digest, 32, out, &length));
    OK(C_SignInit(session, &ecdsa, key));
    EXPECT(ARGUMENTS_BAD, C_Sign(session, NULL, 32, out, &length));
    OK(C_SignInit(session, &ecdsa, key));
    EXPECT(ARGUMENTS_BAD, C_Sign(session, digest, 32, out, NULL));
    OK(C_SignInit(session, &ecdsa, key));
    EXPECT(ARGUMENTS_BAD, C_SignUpdate(session, digest, (CK_ULONG)-1));
    OK(C_SignInit(session, &ecdsa, key));
    EXPECT(DATA_LEN_RANGE, C_Sign(session, out, 0, out, &length));
    sign(session);
}

static void wrong_decryptions(void) {
    CK_OBJECT_HANDLE rsa = find(session, CKO_PRIVATE_KEY, "rsa-oaep-2048");
    CK_RSA_PKCS_OAEP_PARAMS parameters = {CKM_SHA_1, CKG_MGF1_SHA1, CKZ_DATA_SPECIFIED, "label", 5};
    CK_MECHANISM oaep = {CKM_RSA_PKCS_OAEP, &parameters, sizeof parameters}, pkcs1 = {CKM_RSA_PKCS, NULL, 0};
    CK_BYTE data[256];
    CK_ULONG bound, length = 5;
    assert(fread(data, 256, 1, fopen("cipher", "rb")) == 1);
    EXPECT(OPERATION_NOT_INITIALIZED, C_Decrypt(session, data, 256, data, &length));
    EXPECT(MECHANISM_INVALID, C_DecryptInit(session, &pkcs1, rsa));
    EXPECT(KEY_FUNCTION_NOT_PERMITTED, C_DecryptInit(session, &oaep, find(session, CKO_PRIVATE_KEY, "rsa-2048")));
    OK(C_DecryptInit(session, &oaep, rsa));
    EXPECT(ENCRYPTED_DATA_LEN_RANGE, C_Decrypt(session, data, 255, data, &length));
    OK(C_DecryptInit(session, &oaep, rsa));
    OK(C_Decrypt(session, data, 256, NULL, &bound));
    EXPECT(BUFFER_TOO_SMALL, C_Decrypt(session, data, 256, data, &length));
    OK(C_Decrypt(session, data, 256, data, &length));
    assert(bound >= 6 && length == 6 && !memcmp(data, "secret", 6));
    OK(C_DecryptInit(session, &oaep, rsa));
    EXPECT(ENCRYPTED_DATA_INVALID, C_Decrypt(session, data, 256, data, &length));
}

/* Hashes "abc" at once, and in parts with a copy of the state. The first bytes are from the examples for FIPS 180. */
static void digests(void) {
    struct { CK_ULONG type, length; char *start; } cases[] = {
        {CKM_SHA256, 32, "\xba\x78\x16\xbf"}, {CKM_SHA384, 48, "\xcb\x00\x75\x3f"}, {CKM_SHA512, 64, "\xdd\xaf\x35\xa1"}};
    CK_BYTE text[] = "abc", whole[64], parts[64], state[64];
    CK_SESSION_HANDLE both[] = {session, open_session()};
    EXPECT(MECHANISM_INVALID, C_DigestInit(session, &ecdsa));
    EXPECT(SAVED_STATE_INVALID, C_SetOperationState(session, digest, 16, 0, 0));

    for (int at = 0; at < 3; at++) {
        CK_MECHANISM hash = {cases[at].type, NULL, 0};
        CK_MECHANISM_INFO info;
        CK_ULONG length = 1, state_length = sizeof state;
        OK(C_GetMechanismInfo(SLOT, hash.mechanism, &info));
        OK(C_DigestInit(session, &hash));
        EXPECT(BUFFER_TOO_SMALL, C_Digest(session, text, 3, whole, &length));
        OK(C_Digest(session, text, 3, whole, &length));
        assert(info.flags == CKF_DIGEST && length == cases[at].length && !memcmp(whole, cases[at].start, 4));

        OK(C_DigestInit(session, &hash));
        OK(C_DigestUpdate(session, text, 1));
        OK(C_GetOperationState(session, state, &state_length));
        OK(C_SetOperationState(both[1], state, state_length, 0, 0));
        for (int copy = 0; copy < 2; copy++) {
            OK(C_DigestUpdate(both[copy], text + 1, 2));
            OK(C_DigestFinal(both[copy], parts, &length));
            assert(!memcmp(whole, parts, length));
        }
    }
}

/* A search that has a label still applies its other attributes, also an unknown one. */
static void narrowed_searches(void) {
    CK_BBOOL no = CK_FALSE;
    CK_ULONG kinds[] = {CKA_TOKEN, CKA_SIGN, CKA_ID, CKA_VENDOR_DEFINED}, found, count;
    for (int at = 0; at < 4; at++) {
        CK_ATTRIBUTE template[] = {{CKA_LABEL, "ecdsa-p256", 10}, {kinds[at], &no, 1}};
        OK(C_FindObjectsInit(session, template, 2));
        OK(C_FindObjects(session, &found, 1, &count));
        OK(C_FindObjectsFinal(session));
        assert(count == 0);
    }
}

static CK_BBOOL flag(CK_OBJECT_HANDLE object, CK_ATTRIBUTE_TYPE type) {
    CK_BBOOL value;
    CK_ATTRIBUTE attribute = {type, &value, 1};
    OK(C_GetAttributeValue(session, object, &attribute, 1));
    return value;
}

/* The attributes say which objects the module changes. `created` is the key `kept`, which has no chosen ID yet. */
static void permitted_changes(CK_SESSION_HANDLE writable, CK_OBJECT_HANDLE created) {
    CK_ATTRIBUTE id = {CKA_ID, "\x01", 1};
    assert(!flag(key, CKA_MODIFIABLE) && !flag(key, CKA_DESTROYABLE));
    EXPECT(ACTION_PROHIBITED, C_SetAttributeValue(writable, key, &id, 1));
    EXPECT(ACTION_PROHIBITED, C_DestroyObject(writable, key));

    assert(flag(created, CKA_MODIFIABLE) && flag(created, CKA_DESTROYABLE));
    OK(C_SetAttributeValue(writable, created, &id, 1));

    CK_OBJECT_HANDLE public = find(session, CKO_PUBLIC_KEY, "kept");
    assert(!flag(public, CKA_DESTROYABLE));
    EXPECT(ACTION_PROHIBITED, C_DestroyObject(writable, public));
}

/* A session key without a name signs in the module only if its template asks for that. */
static void unnamed_session_keys(CK_MECHANISM *generate, CK_ATTRIBUTE *curve) {
    CK_BBOOL yes = CK_TRUE;
    CK_ATTRIBUTE signs = {CKA_SIGN, &yes, 1};
    CK_OBJECT_HANDLE public, private;
    CK_SESSION_HANDLE own = open_session();

    OK(C_GenerateKeyPair(own, generate, curve, 1, NULL, 0, &public, &private));
    assert(!flag(private, CKA_SIGN));
    EXPECT(KEY_FUNCTION_NOT_PERMITTED, C_SignInit(own, &ecdsa, private));

    OK(C_GenerateKeyPair(own, generate, curve, 1, &signs, 1, &public, &private));
    OK(C_SignInit(own, &ecdsa, private));
    OK(C_CloseSession(own));
}

/* Signs with a session key, writes the file `signature`, and stores the key as `kept`. */
static void session_keys(void) {
    CK_BBOOL yes = CK_TRUE;
    CK_MECHANISM generate = {CKM_EC_KEY_PAIR_GEN, NULL, 0}, with_hash = {CKM_ECDSA_SHA256, NULL, 0};
    CK_ATTRIBUTE p384 = {CKA_EC_PARAMS, "\x06\x05\x2b\x81\x04\x00\x22", 7}, label = {CKA_LABEL, "brief", 5};
    CK_ATTRIBUTE refused[] = {{CKA_SENSITIVE, &yes, 1}, {CKA_END_DATE, "20400101", 8}, {CKA_DERIVE, &yes, 1}};
    CK_ATTRIBUTE stored[] = {{CKA_TOKEN, &yes, 1}, {CKA_LABEL, "kept", 4}}, secret = {CKA_VALUE, NULL, 0};
    CK_BYTE signature[96];
    CK_ULONG own, public, private, copy, length = sizeof signature;
    start(0);
    OK(C_OpenSession(SLOT, CKF_SERIAL_SESSION | CKF_RW_SESSION, NULL, NULL, &own));

    EXPECT(SESSION_READ_ONLY, C_GenerateKeyPair(session, &generate, &p384, 1, stored, 2, &public, &private));
    EXPECT(ARGUMENTS_BAD, C_GenerateKeyPair(own, &generate, &p384, 1, stored, 2, &public, NULL));
    EXPECT(TEMPLATE_INCOMPLETE, C_GenerateKeyPair(own, &generate, NULL, 0, stored, 2, &public, &private));
    EXPECT(ACTION_PROHIBITED, C_CopyObject(own, key, stored, 2, &copy));
    for (int at = 0; at < 3; at++) {
        EXPECT(TEMPLATE_INCONSISTENT, C_GenerateKeyPair(own, &generate, &p384, 1, refused + at, 1, &public, &private));
    }

    OK(C_GenerateKeyPair(own, &generate, &p384, 1, &label, 1, &public, &private));
    OK(C_DestroyObject(own, private));
    OK(C_GenerateKeyPair(own, &generate, &p384, 1, &label, 1, &public, &private));
    assert(find(session, CKO_PRIVATE_KEY, "brief") == private);
    OK(C_SignInit(own, &with_hash, private));
    OK(C_Sign(own, (CK_BYTE *)"abc", 3, signature, &length));
    assert(fwrite(signature, length, 1, fopen("signature", "wb")) == 1);

    OK(C_CopyObject(own, private, stored, 2, &copy));
    EXPECT(ATTRIBUTE_READ_ONLY, C_SetAttributeValue(own, copy, &label, 1));
    permitted_changes(own, copy);
    unnamed_session_keys(&generate, &p384);
    OK(C_CloseSession(own));
    EXPECT(OBJECT_HANDLE_INVALID, C_GetAttributeValue(session, private, &secret, 1));
    EXPECT(ATTRIBUTE_SENSITIVE, C_GetAttributeValue(session, copy, &secret, 1));
    assert(!find(session, CKO_PRIVATE_KEY, "brief") && find(session, CKO_PRIVATE_KEY, "kept") == copy);
}

static void stale_handles(void) {
    CK_ULONG closed = open_session(), old_key = key, old_session = session;
    OK(C_CloseSession(closed));
    EXPECT(SESSION_HANDLE_INVALID, C_CloseSession(closed));
    OK(C_Finalize(NULL));
    start(0);
    EXPECT(SESSION_HANDLE_INVALID, C_SignInit(old_session, &ecdsa, key));
    EXPECT(KEY_HANDLE_INVALID, C_SignInit(session, &ecdsa, old_key));
    OK(C_CloseAllSessions(SLOT));
    EXPECT(SESSION_HANDLE_INVALID, C_SignInit(session, &ecdsa, key));
}

static void *sign_in_own_sessions(void *unused) {
    do {
        CK_SESSION_HANDLE own = open_session();
        assert(find(own, CKO_PRIVATE_KEY, "ecdsa-p256") == key);
        sign(own);
        OK(C_CloseSession(own));
    } while (!is_stopped);
    return unused;
}

/* Shares one session with the other threads, until the main thread finalizes the module under them. */
static void *race(void *signatures) {
    CK_RV code;
    do {
        CK_BYTE out[64];
        CK_ULONG length = sizeof out;
        code = p->C_SignInit(session, &ecdsa, key);
        assert(code == CKR_OK || code == CKR_OPERATION_ACTIVE || code == CKR_CRYPTOKI_NOT_INITIALIZED);
        code = p->C_Sign(session, digest, 32, out, &length);
        *(atomic_int *)signatures += code == CKR_OK;
    } while (code == CKR_OK || code == CKR_OPERATION_NOT_INITIALIZED);
    assert(code == CKR_CRYPTOKI_NOT_INITIALIZED);
    return NULL;
}

static void threads(void) {
    pthread_t all[THREADS];
    atomic_int signatures = 0;
    start(CKF_OS_LOCKING_OK);
    for (int at = 0; at < THREADS; at++) pthread_create(all + at, NULL, sign_in_own_sessions, NULL);
    for (int round = 0; round < 10; round++) sign(session);
    is_stopped = 1;
    for (int at = 0; at < THREADS; at++) pthread_join(all[at], NULL);
    for (int at = 0; at < THREADS; at++) pthread_create(all + at, NULL, race, &signatures);
    while (signatures < 20) usleep(1000);
    OK(C_Finalize(NULL));
    for (int at = 0; at < THREADS; at++) pthread_join(all[at], NULL);
}

/* Children go on in each of the three ways that programs use. From the second on, another thread is busy in the module. */
static void forks(void) {
    pthread_t busy;
    start(CKF_OS_LOCKING_OK);
    for (int round = 0, status; round < 9; round++) {
        if (round == 1) pthread_create(&busy, NULL, sign_in_own_sessions, NULL);
        if (!fork()) {
            clearenv();
            if (round % 2) OK(C_Finalize(NULL));
            if (round) start(0);
            sign(session);
            OK(C_Finalize(NULL));
            _exit(0);
        }
        sign(session);
        assert(wait(&status) > 0 && status == 0);
    }
    is_stopped = 1;
    pthread_join(busy, NULL);
}

static int entries(const char *name) {
    int count = 0;
    DIR *directory = opendir(name);
    while (readdir(directory)) count++;
    closedir(directory);
    return count;
}

/* The thread outlives the library. */
static void *use_and_unload(void *unused) {
    start(0);
    sign(session);
    OK(C_Finalize(NULL));
    dlclose(library);
    return unused;
}

static void unload(void) {
    for (int round = 0, files = 0; round < 4; round++, load()) {
        pthread_t thread;
        pthread_create(&thread, NULL, use_and_unload, NULL);
        pthread_join(thread, NULL);
        assert(!round || entries("/proc/self/fd") == files);
        files = entries("/proc/self/fd");
    }
}

static void sign_at_exit(void) {
    sign(session);
    OK(C_CloseAllSessions(SLOT));
    OK(C_Finalize(NULL));
}

int main(int count, char **arguments) {
    assert(count == 3);
    path = arguments[1];
    load();
    if (!strcmp(arguments[2], "wrong-calls")) {
        wrong_initialization();
        wrong_slots_and_sessions();
        wrong_searches_and_attributes();
        wrong_signatures();
        wrong_decryptions();
        digests();
        narrowed_searches();
        stale_handles();
    } else if (!strcmp(arguments[2], "session-keys")) {
        session_keys();
    } else if (!strcmp(arguments[2], "threads")) {
        threads();
    } else if (!strcmp(arguments[2], "fork")) {
        forks();
    } else if (!strcmp(arguments[2], "unload")) {
        unload();
    } else if (!strcmp(arguments[2], "issuer")) {
        find_issuer();
    } else if (!strcmp(arguments[2], "exit")) {
        atexit(sign_at_exit);
        start(0);
    } else {
        assert(!strcmp(arguments[2], "sign"));
        start(CKF_LIBRARY_CANT_CREATE_OS_THREADS);
        sign(session);
    }
    puts("done");
}
