"""What the notebooks and the demos import, so that their own code stays short.

workshop       what readers do in a chapter: continue their broker, check it, solve exercises
stages         cuts the small broker into chapters
time_limit     ends a solution that does not finish, or fills the memory
language       translates stories, hints and the labels of figures
kernel         lets readers interrupt a cell and run it again
directories    temporary directories, which are removed even after a kernel's crash
course_copy    copies the notebooks, the demos and the manual into a reader's folder
classroom      brokers, workers and colours for the notebooks
pictures       the system with "you are here", sequence diagrams and timelines
group_members  consumers in processes of their own, for chapter 7
joining        measures the pauses when a member joins, for chapter 7
quorum         three simulated voters, for chapter 9
operating      commands, a steady load and metrics, for chapter 14
demo_command   gives the demos --help, and one line for an error
demo_orders    prepares their topic
"""
