"""`INSTANCE/NAME` selects the key of local encryption, whichever instance the client has."""

from messages import TEXT
from sdks import outcome, soon


def test_a_disable_reaches_the_cache_of_a_key_in_another_instance(kms, sdk, cached_format):
    instance = f"named-{sdk}-{cached_format}"
    kms.admin.instances.create_instance(name=instance)
    alias = kms.key(message_format=cached_format)
    name = kms.key(alias=f"{instance}/{alias}", message_format=cached_format)
    key_id = kms.admin.keys.get_key(key=name).key.id

    client = sdk.connect(kms, instance="default")
    namesake = client.local(alias)
    ciphers = [client.local(spelling) for spelling in (name, f"key:{name}", f"{instance}/{key_id}")]
    for cipher in ciphers:
        message = cipher.encrypt(TEXT)
        assert kms.admin.local(key_id).decrypt(message) == cipher.decrypt(message) == TEXT
        assert outcome(namesake.decrypt, message) != TEXT

        hits = client.cache_stats().hits
        assert cipher.decrypt(cipher.encrypt(TEXT)) == TEXT
        assert client.cache_stats().hits == hits + 2

    def outcomes():
        return {outcome(*call) for cipher in ciphers for call in [(cipher.encrypt, TEXT), (cipher.decrypt, message)]}

    kms.admin.keys.disable_key(key=name)
    soon("the key is withdrawn", lambda: outcomes() == {"KEY_STATE"})
    assert namesake.decrypt(namesake.encrypt(TEXT)) == TEXT
