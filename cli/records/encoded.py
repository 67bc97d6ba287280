"""`minikafka produce --value-schema` and `--key-schema`: finds the schema that an option names."""

import os
import sys
from pathlib import Path

from ...registry.encoding import Encoders
from ...registry.errors import Code, RegistryError
from ...registry.formats.parsed import Encode
from ...registry.formats.parsing import RECURSION_LIMIT, missing_packages
from ..command import Bootstrap
from ..failure import Failure


async def encoder(
    bootstrap: Bootstrap, topic: str | None, part: str, schema: str, message: str | None
) -> Encode:
    """Return the encoder for a file, an id or a subject; `part` is key or value. Raises Failure."""
    option = f"--{part}-schema {schema}"
    if missing := missing_packages():
        raise Failure(f"--{part}-schema needs {missing}")
    sys.setrecursionlimit(max(sys.getrecursionlimit(), RECURSION_LIMIT))
    encoders = Encoders(bootstrap.servers, bootstrap.connector)
    try:
        if os.path.exists(schema) and not os.path.isdir(schema):
            if topic is None:
                raise ValueError("name a TOPIC, so that the file can be registered for it")
            return await encoders.for_file(f"{topic}-{part}", Path(schema), message)
        if schema.isdecimal():
            return await encoders.for_id(int(schema), message)
        return await encoders.for_subject(schema, message)
    except RegistryError as error:
        is_unknown = error.code is Code.SUBJECT_NOT_FOUND
        reason = "there is no such file, and no such subject" if is_unknown else error
        raise Failure(f"{option}: {reason}") from error
    except ValueError as error:
        raise Failure(f"{option}: {error}") from error
    finally:
        await encoders.close()
