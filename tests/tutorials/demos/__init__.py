"""Tests of tutorials/demos/."""
