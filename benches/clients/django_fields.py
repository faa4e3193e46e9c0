"""The client's CPU time for an encrypted field of Django, compared with a field that only calls AES-GCM."""

import functools
import os
from collections.abc import Iterator
from typing import Any

import django
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from django.conf import settings
from django.db import connection, models
from servers import Row, Servers, Side, Work

import conclave
from conclave.django import EncryptedTextField

ROWS = 1_000
BARE = AESGCM(os.urandom(32))


@functools.cache
def cipher(_tenant: object) -> conclave.LocalCipher:
    return conclave.Client().local("cached")


class BareField(models.BinaryField):
    def get_prep_value(self, value: Any) -> bytes:
        nonce = os.urandom(12)
        return nonce + BARE.encrypt(nonce, value.encode(), None)

    def from_db_value(self, value: bytes, *_: object) -> str:
        return BARE.decrypt(value[:12], value[12:], None).decode()


def rows(_: Servers) -> Iterator[Row]:
    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
    django.setup()
    ours = _model("Encrypted", EncryptedTextField("notes.text", cipher, record_id="id"))
    baseline = _model("Bare", BareField())

    for size, text in {"30 B": "a" * 30, "5 KiB": "a" * 5_000}.items():
        for (name, work), (_name, bare) in zip(_calls(ours, text), _calls(baseline, text), strict=True):
            yield f"{name} {size}", Side(work), Side(bare)


def _model(name: str, text: object) -> Any:
    meta = type("Meta", (), {"app_label": "notes"})
    fields = {"id": models.IntegerField(primary_key=True), "text": text}
    model = type(name, (models.Model,), {"__module__": __name__, "Meta": meta, **fields})
    with connection.schema_editor() as editor:
        editor.create_model(model)
    return model


def _calls(model: Any, text: str) -> Iterator[tuple[str, Work]]:
    def replace_all() -> None:
        model.objects.all().delete()
        model.objects.bulk_create(model(id=number, text=text) for number in range(ROWS))

    replace_all()
    yield "insert rows", replace_all
    yield "read rows", lambda: [row.text for row in model.objects.all()]
    yield "read and save a row", lambda: model.objects.get(id=1).save()
