"""Shows the objects of `undelete`: first those that need attention."""
