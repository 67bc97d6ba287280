"""Typed values as JSON, for serializers and for the arguments of tasks.

A value arrives equal, or its sender refuses it.

conversion    converts a value of an annotated type to JSON and back, with pydantic
comparison    finds the part of a value that has not arrived equal
core_schemas  corrects the defaults of pydantic that would change a value
time_zones    gives a time the zone that it had in its sender

Only the arguments of tasks need these (see tasks/argument_types):

arguments     what JSON can carry without a conversion
annotations   which annotations have only JSON's own types
unset_fields  notes which fields of the models in an argument were unset
zone_notes    notes which zones its times had
layouts       how these two notes name the parts of an argument
"""
