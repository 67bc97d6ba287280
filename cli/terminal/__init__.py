"""What commands need to work in a terminal.

table              output as a table or as JSON
progress_reporter  progress of long commands
completion         completes the names of topics, groups and transactional ids in a shell
shells             hands completions to bash, zsh and fish, as one argument each
usage              messages for wrong usage
familiar_options   our equivalents of other tools' options, for these messages
familiar_tools     our equivalents of Kafka's scripts
"""
