"""Consumer groups (KIP-848).

group      the state machine of one group: one owner for each partition, static members, regexes
service    serves them, and changes groups between the two protocols
records    their records
assignors  `uniform` and `range`
mixed      classic members in a consumer group, and the conversion of a group
"""
