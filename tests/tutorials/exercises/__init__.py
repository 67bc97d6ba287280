"""Tests of tutorials/exercises/."""
