"""Tests of the exercises: a file for each chapter, a function for each exercise.

`exercise_2(answer)` in chapter_04.py tests the solution of exercise 4.2. It raises `Missing`, with
what is wrong and a hint.
"""
