"""Tasks that return their typed argument, and jobs for them."""

import json

from pydantic import BaseModel

from minikafka.serializers import json_deserializer_for, json_serializer_for
from minikafka.tasks import Job, Queue


class Patch(BaseModel, frozen=True):
    name: str | None = None
    email: str | None = None


def task_for(annotation):
    def echo(value):
        return value

    echo.__annotations__["value"] = annotation
    return Queue("typed").task(echo)


def result_of(task, *args, **kwargs):
    return task.queue.call(Job.parse(task.job(*args, **kwargs).envelope))


def foreign_job(argument, **members):
    start = json.dumps({"version": 1, "id": "a", "task": "echo", **members})[:-1]
    return Job.parse(f'{start}, "args": [{argument}]}}'.encode())


def in_a_job(kind, value):
    return result_of(task_for(kind), value)


def in_a_record(kind, value):
    return json_deserializer_for(kind)(json_serializer_for(kind)(value))
