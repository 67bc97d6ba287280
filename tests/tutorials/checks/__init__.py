"""Tests of tutorials/checks/."""
