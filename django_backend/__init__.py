"""A backend for Django's tasks, on the queues of `minikafka.tasks`.

    INSTALLED_APPS += ["minikafka.django_backend"]
    TASKS = {"default": {"BACKEND": "minikafka.django_backend.backend.KafkaBackend"}}

    enqueue ──> row in the outbox ──commit──> topic of the queue ──> manage.py minikafka_worker

docs/django.md is its guide.

backend        what Django calls: enqueue, flags and checks
queue          the Queue that finds Django's tasks and runs them
job_state      gives a job the connections, caches and language that a request would have
failure_log    keeps Django from logging and mailing each failed attempt
schedules      declares periodic jobs
hooks          declares the hooks for dead letters
event_loop     the one loop of their async code
task_modules   the modules that a worker imports
outbox         publishes events
database       inserts a row in the transaction, and runs the statements of tasks/outbox
models         the table of the outbox
framework      `django.tasks` or its backport
workers        finds the queues for a worker
apps           the application, with its migrations and the command in management/
"""
